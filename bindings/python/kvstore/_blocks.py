"""Context managers that say so when `with` is forgotten."""
import warnings
from collections.abc import Callable
from functools import wraps
from typing import Any, cast


class _Block:
    def __init__(self, manager: Any, name: str) -> None:
        statement = "with" if hasattr(manager, "__enter__") else "async with"
        self._manager, self._is_used = manager, False
        self._advice = f"{name}() does nothing by itself: use `{statement} client.{name}(...) as x:`"
        if name in ("lock", "campaign"):
            self._advice += ", or `client.acquire(...)`"

    def _method(self, name: str) -> Any:
        self._is_used = True
        if not hasattr(self._manager, name):
            raise TypeError(self._advice)
        return getattr(self._manager, name)

    def __enter__(self) -> Any:
        return self._method("__enter__")()

    def __exit__(self, *error: object) -> Any:
        return self._manager.__exit__(*error)

    def __aenter__(self) -> Any:
        return self._method("__aenter__")()

    def __aexit__(self, *error: object) -> Any:
        return self._manager.__aexit__(*error)

    def __getattr__(self, _: str) -> Any:
        raise AttributeError(self._advice)

    def __del__(self) -> None:
        if not self._is_used:
            warnings.warn(self._advice, RuntimeWarning, stacklevel=2)


def needs_with[F: Callable[..., Any]](method: F) -> F:
    return cast(F, wraps(method)(lambda *args, **kwargs: _Block(method(*args, **kwargs), method.__name__)))
