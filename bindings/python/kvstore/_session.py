"""The credential of a client: a token, or a password and its current session."""
import threading
from collections.abc import Awaitable, Callable
from contextlib import suppress
from copy import copy
from math import inf
from time import monotonic

from ._call import LOGIN, Call, post
from ._errors import KvstoreError, UnauthenticatedError
from ._scope import Lane, Scope, Signal, unavailable
from ._settings import Secret
from ._state import ClientState
from ._types import Document


class Session:
    def __init__(self, state: ClientState, user: str, secret: Secret,
                 send: Callable[[Call, Scope], Awaitable[Document]]) -> None:
        """`send` runs a login request, with failover."""
        self._state, self._user, self._secret, self._send = state, user, secret, send
        self.follows_file = secret.follows_file
        self._token, self._renew_at = "", inf
        self._rejected_password = ""
        self._mutex = threading.RLock()
        self._login = Signal()  # the latest; its reason is its error
        self._login_ends = -inf  # in case an interrupt kept it from starting

    async def token(self, call: Call, scope: Scope) -> str:
        if not self._user:
            return self._secret.text()
        if token := self._token:
            if monotonic() > self._renew_at:
                self._renew_at = monotonic() + self._state.settings.timeout
                self._state.runtime.spawn(self._renew(), may_block=True)
            return token
        try:
            return await self._shared_login(call, scope)
        except UnauthenticatedError:
            # The file may be about to change.  Repeating a wrong password would lock the user out.
            while scope.lane and self._state.has_succeeded and self.follows_file and monotonic() < call.deadline:
                await self._state.runtime.pause(scope, 2)
                if self._token or not self._is_password_rejected():
                    return await self._shared_login(call, scope)
            raise

    def _is_password_rejected(self) -> bool:
        return self._secret.text(max_age=0) == self._rejected_password

    def replace(self, rejected: str, call: Call) -> bool:
        """Returns True if the call's next attempt will have another token."""
        if not self._user:
            return self._secret.text(max_age=0) != rejected
        if self._token == rejected and call.may_log_in_again:
            self._token, call.may_log_in_again = "", False
        return self._token != rejected

    async def _shared_login(self, call: Call, scope: Scope) -> str:
        """A login outlasts its caller, or callers with little time would never get a session."""
        state = self._state
        lifetime = state.lingering if scope.lane == Lane.REVOCATION else state.scope
        is_hurried = scope.timeout < lifetime.timeout
        while not (token := self._token):
            with self._mutex:
                if is_own := self._login.is_set or monotonic() > self._login_ends:
                    self._login = Signal()
                    self._login_ends = monotonic() + lifetime.timeout if is_hurried else call.deadline
                login, ends = self._login, self._login_ends
            if is_own:
                state.runtime.spawn(
                    self._log_in_for_all(Scope(scope.timeout, lifetime.signals, scope.lane), ends, login), may_block=True)
            await state.runtime.sleep(scope, inf if is_own and not is_hurried else call.deadline, login)
            if not login.is_set:
                raise unavailable(scope, "the login did not complete")
            # Another caller's login may have failed in a way that this one outlasts.
            if login.reason and (is_own or (isinstance(login.reason, UnauthenticatedError) and self._is_password_rejected())):
                raise copy(login.reason)
        return token

    async def _log_in_for_all(self, scope: Scope, deadline: float, login: Signal) -> None:
        try:
            await self._log_in(scope, deadline)
        except Exception as error:
            login.set(error)
        finally:
            login.set()

    async def _log_in(self, scope: Scope, deadline: float) -> None:
        password = self._secret.text(max_age=0)
        call = post(LOGIN, {"user": self._user, "password": password}, deadline=deadline)
        try:
            session = await self._send(call, scope)
        except UnauthenticatedError:
            self._rejected_password = password
            raise
        self._renew_at, self._token = call.sent + session["ttl_ms"] / 1000 * 0.75, session["token"]

    async def _renew(self) -> None:
        scope = self._state.scope
        with suppress(KvstoreError):  # a call reports it when the old session has ended
            await self._log_in(scope, monotonic() + scope.timeout)
