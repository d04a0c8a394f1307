"""The client."""

from __future__ import annotations

import base64
import hashlib
import os
import uuid
from typing import (
    TYPE_CHECKING,
    Any,
    BinaryIO,
    Callable,
    Dict,
    Iterable,
    Iterator,
    List,
    Mapping,
    Optional,
    Tuple,
    Union,
)

from . import _body, _download, _gather, _streams
from ._calls import Calls, Settings
from ._crc32c import Checksum
from ._http import parse_servers
from ._manifest import Manifests
from ._root import is_special
from .arrays import ArrayFile
from .errors import Corrupt, InvalidArgument, NotFound, error_of
from .feeds import Feeds
from .releases import Releases
from .types import FileInfo, Receipt, Tier
from .upload import Upload, put_in_parts, upload_file
from .writer import Writer

if TYPE_CHECKING:
    import numpy as np

COPY_BYTES_PER_SECOND = 4 << 20  # the slowest copy on the server that is waited for


class Client(Releases, Feeds):
    """Talks to a Tiercel cluster. Safe for threads, after a fork, and can be pickled.

    servers   addresses such as "http://127.0.0.1:8880"; several nodes of one cluster as a list or with commas.
              Without it, TIERCEL_SERVER is used
    token     bearer token; without it, TIERCEL_TOKEN, or else the file TIERCEL_TOKEN_FILE, read for each request
    tenant    whose files these are; without it, TIERCEL_TENANT
    timeout   seconds that a server may take without sending or receiving a byte
    patience  seconds for which failed requests are repeated, for example while a new master is elected
    allow_stale   accept reads from a node that has no master, with a StaleReadWarning; they may be out of date.
              Without it they are retried for `patience` seconds, and then raise StaleRead
    spread    send large transfers to several nodes, and read from those that hold the content. With False, or with
              TIERCEL_NO_SPREAD=true, only `servers` are used
    trust_server  do not verify the files of a release against its id
    ca        file with the authority of the servers' certificates (PEM); without it, TIERCEL_TLS_CA
    certificate, key   files with this client's certificate; without them, TIERCEL_TLS_CERT and TIERCEL_TLS_KEY

    Reads and listings take `release`: the name or id of a release, or "latest" for the current one. With an id, whole
    files are verified against it. Ranges, and so `open`, are not.
    """

    def __init__(
        self,
        servers: Union[str, Iterable[str], None] = None,
        *,
        token: Optional[str] = None,
        tenant: Optional[str] = None,
        timeout: float = 60.0,
        patience: float = 60.0,
        allow_stale: bool = False,
        spread: Optional[bool] = None,
        trust_server: bool = False,
        ca: Optional[str] = None,
        certificate: Optional[str] = None,
        key: Optional[str] = None,
    ) -> None:
        env = os.environ.get
        token_file = env("TIERCEL_TOKEN_FILE", "") if token is None and not env("TIERCEL_TOKEN") else ""
        ca = ca or env("TIERCEL_TLS_CA")
        self._manifests = Manifests()
        self._calls = Calls(
            Settings(
                servers=parse_servers(servers or env("TIERCEL_SERVER") or "http://127.0.0.1:8880", bool(ca)),
                token=(token if token is not None else env("TIERCEL_TOKEN", "")).strip(),
                token_file=token_file and os.path.abspath(token_file),
                tenant=tenant if tenant is not None else env("TIERCEL_TENANT", ""),
                timeout=timeout,
                patience=patience,
                allow_stale=allow_stale,
                spread=env("TIERCEL_NO_SPREAD", "").lower() not in ("1", "t", "true") if spread is None else spread,
                trust_server=trust_server,
                ca=ca,
                certificate=certificate or env("TIERCEL_TLS_CERT"),
                key=key or env("TIERCEL_TLS_KEY"),
            )
        )

    def __getstate__(self) -> Settings:
        return self._calls.settings

    def __setstate__(self, settings: Settings) -> None:
        self._calls, self._manifests = Calls(settings), Manifests()

    def __repr__(self) -> str:
        return f"tiercel.Client({','.join(self._calls.settings.servers)!r})"

    def __enter__(self) -> Client:
        return self

    def __exit__(self, *_: Any) -> None:
        self.close()

    def close(self) -> None:
        """Closes idle connections. The client can still be used."""
        self._calls.close()

    # Writing

    def put(
        self,
        path: str,
        data: _body.Source,
        *,
        tier: Optional[Tier] = None,
        meta: Optional[Mapping[str, str]] = None,
        content_type: Optional[str] = None,
        if_match: Optional[str] = None,
        if_none_match: Optional[str] = None,
        idempotency_key: Optional[str] = None,
    ) -> Receipt:
        """Stores a file and returns its receipt.

        `data` is bytes, a numpy array (stored as .npy), a pathlib.Path, a binary file object or an iterable of bytes.
        `if_none_match="*"` only creates; `if_match=etag` only replaces that version; else PreconditionFailed is raised.
        A broken upload is sent again, except for a source that can be read only once. Checksums are compared.
        """
        if isinstance(data, os.PathLike):
            with open(data, "rb") as file:
                return self.put(
                    path,
                    file,
                    tier=tier,
                    meta=meta,
                    content_type=content_type,
                    if_match=if_match,
                    if_none_match=if_none_match,
                    idempotency_key=idempotency_key,
                )
        headers = {**_describe(idempotency_key, tier, meta, content_type), **_conditions(if_match, if_none_match)}
        content = _body.whole(data)
        if if_match is None and if_none_match is None and idempotency_key is None:  # they apply to a single request
            options = {"tier": tier, "meta": meta, "content_type": content_type}
            stored = put_in_parts(self, self._calls, path, data if content is None else content, options)
            if stored:
                return stored
        if content is not None:
            sent = Checksum()
            sent.update(content)
            headers["X-Checksum-Crc32c"] = sent.text()
            if "/.staging-" in path:  # the server then need not read the file again before the publish
                headers["Content-Digest"] = f"sha-256=:{base64.b64encode(hashlib.sha256(content).digest()).decode()}:"
            return Receipt.of(self._calls.json("PUT", _file(path), content, headers=headers))
        body, sent = _body.streamed(data)
        receipt = Receipt.of(self._calls.json("PUT", _file(path), body, headers=headers))
        if not sent.matches(receipt.checksum_crc32c):
            raise Corrupt(
                f"{path} was stored with the checksum {receipt.checksum_crc32c} instead of {sent.text()}: "
                "store it again"
            )
        return receipt

    def upload(
        self,
        path: str,
        key: Optional[str] = None,
        *,
        tier: Optional[Tier] = None,
        meta: Optional[Mapping[str, str]] = None,
        content_type: Optional[str] = None,
        if_match: Optional[str] = None,
        if_none_match: Optional[str] = None,
    ) -> Upload:
        """Begins an upload in parts, or resumes the unfinished upload with the same path and key.

        Raises Conflict if that one has another tier, type or metadata. The conditions are judged by `complete`.
        """
        headers = _describe(key, tier, meta, content_type)
        state = self._calls.json("POST", "/uploads", b"", query={"path": path}, headers=headers)
        return Upload(self._calls, state, _conditions(if_match, if_none_match))

    def upload_file(self, path: str, source: Union[str, "os.PathLike[str]"], **options: Any) -> Receipt:
        """Stores a local file in parts, with the options of upload. After a crash, the same call on the same machine
        sends only the parts that are missing or have changed."""
        return upload_file(self, path, source, options)

    def uploads(self) -> Iterator[Dict[str, Any]]:
        """Yields the unfinished uploads: upload_id, path, tier, started_at and size_bytes of each."""
        for page in self._calls.pages("/uploads", {}):
            yield from page["uploads"]

    def abort_upload(self, upload_id: str) -> None:
        """Deletes an upload and its parts."""
        try:
            self._calls.call("DELETE", "/uploads/" + upload_id).close()
        except NotFound as e:
            if not e.maybe_done:
                raise

    def writer(
        self,
        prefix: str = "/",
        *,
        tier: Optional[Tier] = None,
        max_inflight: int = 64 << 20,
        connections: int = 3,
        progress: Union[bool, Callable[[int], Any]] = False,
    ) -> Writer:
        """Returns a writer for many small files; use it in a `with` block. See Writer."""
        return Writer(self, prefix, tier=tier, max_inflight=max_inflight, connections=connections, progress=progress)

    def delete(self, path: str, *, if_match: Optional[str] = None, missing_ok: bool = False) -> None:
        """Deletes a file."""
        try:
            self._calls.call(
                "DELETE", _file(path), headers={"If-Match": if_match} if if_match else None, repeatable=if_match is None
            ).close()
        except NotFound as e:
            if not missing_ok and not e.maybe_done:
                raise

    def move(self, source: str, target: str, *, overwrite: bool = False) -> None:
        """Renames a file, or a whole directory in one step if both paths end with "/". Files keep their tier.

        Raises OutcomeUnknown if the connection broke meanwhile.
        """
        self._calls.json("POST", "/move", {"from": source, "to": target, "overwrite": overwrite}, repeatable=False)

    def copy(self, source: str, target: str, *, overwrite: bool = False, release: Optional[str] = None) -> Receipt:
        """Copies a file within the cluster. `release` is the release of the source."""
        patience = self._calls.settings.timeout + self.stat(source, release=release).size_bytes / COPY_BYTES_PER_SECOND
        return Receipt.of(
            self._calls.json(
                "POST",
                "/copy",
                {"from": source, "to": target, "overwrite": overwrite, **_given({"from_release": release})},
                repeatable=overwrite,
                timeout=patience,
            )
        )

    def set_tier(self, path: str, tier: Tier) -> None:
        """Moves a file to another tier, and so changes how many copies it has."""
        answer = self._calls.json("POST", "/retier", {"path": path, "tier": tier})
        for failed in answer["failed"]:
            raise error_of(0, failed)

    # Reading

    def get(
        self,
        path: str,
        *,
        start: int = 0,
        end: Optional[int] = None,
        if_match: Optional[str] = None,
        release: Optional[str] = None,
    ) -> bytes:
        """Returns the content of a file, or its bytes from `start` up to `end`. See also download and open."""
        with self._expecting(path, release if start == 0 and end is None else None) as sha256:
            return _download.content(self._calls, _file(path), start, end, if_match, release, sha256)

    def download(
        self, path: str, to: Union[str, "os.PathLike[str]", BinaryIO], *, release: Optional[str] = None
    ) -> FileInfo:
        """Writes a file to the local path or binary file `to`.

        A broken connection is resumed where it broke, the checksum is compared, and a local path appears only when it
        is complete. It keeps the permissions of a file that it replaces. A device or a pipe is written to.
        """
        if isinstance(to, (str, os.PathLike)) and is_special(to):
            with open(to, "wb") as file:
                return self.download(path, file, release=release)
        with self._expecting(path, release) as sha256:
            if sha256 and not isinstance(to, (str, os.PathLike)):
                return _download.spooled(self._calls, path, _file(path), to, release, sha256)
            return _download.to_file(self._calls, path, _file(path), to, release, sha256)

    def _download_part(self, path: str, part: BinaryIO, release: Optional[str]) -> None:
        """Downloads without spooling, into a file that the caller discards after an error."""
        with self._expecting(path, release) as sha256:
            _download.to_file(self._calls, path, _file(path), part, release, sha256)

    def open(self, path: str, mode: str = "rb", **options: Any) -> Any:
        """Opens a file as a seekable binary stream. "rb" reads by range requests, and takes `release`; "wb" stores
        the file when it is closed, and takes the options of put."""
        if mode == "rb" and options.keys() <= {"release"}:
            return _streams.reader(self, path, **options)
        if mode == "wb":
            return _streams.FileWriter(self, path, options)
        raise InvalidArgument('the mode must be "rb" or "wb"; io.TextIOWrapper makes text of either')

    def read_many(
        self,
        paths: Iterable[str],
        *,
        missing_ok: bool = False,
        start: int = 0,
        end: Optional[int] = None,
        release: Optional[str] = None,
    ) -> Iterator[Tuple[str, Optional[bytes]]]:
        """Yields path and content of many files, in order, with few requests. With `missing_ok` the content of a
        missing file is None; otherwise NotFound is raised. `start` and `end` select the same bytes of each file.

        With `release`, all files come from one release, even if its name moves meanwhile. If that release is deleted,
        NotFound is raised despite `missing_ok`; `lease` prevents that.
        """
        if end is not None and end <= start:
            raise InvalidArgument("end must be greater than start")
        piece = {"offset_bytes": start, "length_bytes": end - start if end else 0} if start or end else None
        return _gather.read_many(self._calls, paths, missing_ok, piece, release, lambda p: self._pinned(p, release))

    def gather(self, paths: Iterable[str], *, out: Optional[np.ndarray] = None) -> np.ndarray:
        """Returns many .npy files of the same shape and type as one array: the first axis is that of `paths`."""
        names = list(paths)
        if isinstance(paths, str) or names and not isinstance(names[0], str):
            raise InvalidArgument("gather takes many paths; for a folder: gather(f.path for f in client.list(folder))")
        return _gather.gather(self._calls, names, out)

    def open_array(self, path: str) -> ArrayFile:
        """Opens a .npy file without reading it: `open_array(path)[1000:1064]` reads only these rows."""
        return ArrayFile(self, path)

    # Looking

    def stat(self, path: str, *, release: Optional[str] = None) -> FileInfo:
        """Returns size, version, metadata and so on."""
        with self._calls.call("HEAD", _file(path), query={"release": release}) as answer:
            return FileInfo.of_headers(path, answer.size, answer.headers)

    def exists(self, path: str, *, release: Optional[str] = None) -> bool:
        try:
            self.stat(path, release=release)
        except NotFound:
            return False
        return True

    def receipt(self, path: str) -> Receipt:
        """Returns where the copies of a file are now."""
        return Receipt.of(self._calls.json("GET", _file(path), query={"receipt": ""}))

    def list(self, prefix: str = "/", *, release: Optional[str] = None) -> Iterator[FileInfo]:
        """Yields all files whose path begins with `prefix`, in byte order."""
        for page in self._calls.pages("/files", {"prefix": prefix, "release": release}):
            yield from map(FileInfo.listed, page["files"])

    def list_folder(self, folder: str = "/", *, release: Optional[str] = None) -> Tuple[List[FileInfo], List[str]]:
        """Returns the files directly in a folder, and the folders in it; these end with "/"."""
        files: List[FileInfo] = []
        folders: List[str] = []
        query = {"prefix": folder.rstrip("/") + "/", "delimiter": "/", "release": release}
        for page in self._calls.pages("/files", query):
            files.extend(map(FileInfo.listed, page["files"]))
            folders.extend(page["prefixes"])
        return files, folders

    def status(self) -> Dict[str, Any]:
        """Returns the state of the cluster, as GET /cluster/status describes it."""
        answer: Dict[str, Any] = self._calls.json("GET", "/cluster/status")
        return answer


def _describe(
    key: Optional[str], tier: Optional[Tier], meta: Optional[Mapping[str, str]], content_type: Optional[str]
) -> Dict[str, str]:
    headers = _given({"Idempotency-Key": key or uuid.uuid4().hex, "X-Storage-Tier": tier, "Content-Type": content_type})
    return {**headers, **{"X-Meta-" + name: value for name, value in (meta or {}).items()}}


def _conditions(if_match: Optional[str], if_none_match: Optional[str]) -> Dict[str, str]:
    return _given({"If-Match": if_match, "If-None-Match": if_none_match})


def _given(headers: Mapping[str, Any]) -> Dict[str, str]:
    return {name: str(value) for name, value in headers.items() if value is not None}


def _file(path: str) -> str:
    if not path.startswith("/") or path == "/":
        raise InvalidArgument(f"the path {path!r} must begin with / and name a file")
    return "/files" + path
