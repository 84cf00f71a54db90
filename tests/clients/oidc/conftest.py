"""The browser is set up as for the tests of the console."""

from console.conftest import browser, page

__all__ = ["browser", "page"]
