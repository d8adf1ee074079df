"""`Store` and `AsyncStore`. Each operation is written once, as a generator that both clients run."""
