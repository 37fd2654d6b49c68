"""DDP and FSDP2 inside one host. Its ranks act as one replica. Begin with rpc.py."""
