"""What happens in optimizer.step(). Begin with step.py."""
