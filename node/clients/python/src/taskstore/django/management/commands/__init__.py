"""Django loads each module here as a command."""
