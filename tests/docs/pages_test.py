"""Goal: the commands in each page work as written, and print what the page shows.

Method: runs the page's blocks with real programs.  README.md has the conventions.
"""
from page import run_page


def test_data_model():
    run_page("docs/data-model.md")


def test_security():
    run_page("docs/security.md")
