"""Generates the reference pages of the manual.  README.md names their sources."""
