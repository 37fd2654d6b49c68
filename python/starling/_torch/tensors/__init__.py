"""A model as one flat vector, on any device. Begin with flat.py."""
