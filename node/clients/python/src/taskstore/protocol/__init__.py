"""The wire format: generated message types, and conversions to and from Python values."""
