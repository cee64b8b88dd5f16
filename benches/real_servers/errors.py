"""The error that ends the benchmark with a message instead of a traceback."""


class BenchmarkError(Exception):
    """Says what was found and, if there is a remedy, what to do."""
