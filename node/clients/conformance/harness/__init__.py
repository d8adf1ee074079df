"""Members, drivers and the fault proxy that the cases share."""
