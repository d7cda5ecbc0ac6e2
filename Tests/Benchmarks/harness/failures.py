"""The errors that end a comparison."""


class Missing(Exception):
    """A required program is missing. The exit code is 2, and nothing was changed."""


class Failed(Exception):
    """A run failed, or its measurements are invalid. The exit code is 1."""
