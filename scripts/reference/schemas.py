"""The pages of the server's settings and of the plugins' options, from their JSON schemas."""
import contextlib
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .markdown import paragraphs, table

Schema = dict[str, Any]
HEADER = ["key", "type", "default", "range", "meaning"]

SETTINGS = """# Settings

These are the keys of the server's [configuration](configuration.md). Sizes are in bytes and times in milliseconds, unless you add a
[unit](input-formats.md). Ranges are inclusive."""

COMMON = """node_id data_dir bind_address advertise_address bootstrap peers initial_members zone apis[].listen apis[].advertise
metrics_address log_level storage.plugin compatibility insecure tls.dir auth.required auth.root_password_file encryption.key
audit.file history.keep_ms history.keep_revisions limits.memory_bytes limits.quota_bytes raft.election_timeout_ms""".split()

PLUGINS = """# Plugin options

Put these into the `options` of a plugin in the [configuration](configuration.md), as in `--set state.options.block_cache_bytes=64MiB` or
`--set apis.0.options.max_watches=4096`. Sizes are in bytes and times in milliseconds, unless you add a [unit](input-formats.md)."""


def type_of(schema: Schema) -> str:
    if "type" not in schema:
        return "integer" if isinstance(schema["enum"][0], int) else "string"
    kind = schema["type"]
    return str(kind[0] if isinstance(kind, list) else kind)  # a list also allows a string with a unit


def default_of(schema: Schema) -> str:
    if "x-defaults" in schema:
        return ", ".join(f"`{json.dumps(value)}` as {role}" for role, value in schema["x-defaults"].items())
    text = f"`{json.dumps(schema['default'])}`" if "default" in schema else ""
    for name, value in schema.get("x-compatibility", {}).items():
        text += f"; `{json.dumps(value)}` with `--compatibility {name}`"
    if "x-memory-divisor" in schema:
        text += f"; at most 1/{schema['x-memory-divisor']} of the memory budget"
    return text


def range_of(schema: Schema) -> str:
    if "minimum" in schema:
        return f"{schema['minimum']}..{schema['maximum']}"
    if "enum" in schema:
        return ", ".join(f"`{choice}`" for choice in schema["enum"])
    return f"at most {schema['maxItems']}" if "maxItems" in schema else ""


def rows_of(properties: dict[str, Schema], prefix: str = "") -> Iterator[list[str]]:
    for name, schema in properties.items():
        key = prefix + name
        if "properties" in schema:
            yield from rows_of(schema["properties"], key + ".")
            continue
        if "description" not in schema:
            raise ValueError(f"the schema of the option {key} has no description")
        yield [f"`{key}`", type_of(schema), default_of(schema), range_of(schema), schema["description"]]
        yield from rows_of(schema.get("items", {}).get("properties", {}), key + "[].")


def settings_page(file: Path) -> str:
    properties = json.loads(file.read_text())["properties"]
    sections = {name: schema for name, schema in properties.items() if "properties" in schema}
    meanings = {row[0].strip("`"): row[-1] for row in rows_of(properties)}
    parts = [SETTINGS, "## Common settings", "Most clusters need only some of these. The sections below have their defaults.",
             table(["key", "meaning"], ([f"`{key}`", meanings[key]] for key in COMMON)),
             "## Top level", table(HEADER, rows_of({name: properties[name] for name in properties if name not in sections}))]
    for name, schema in sections.items():
        parts += [f"## {name}", schema.get("description", ""), table(HEADER, rows_of({name: schema}))]
    return paragraphs(parts)


def schema_in(plugin: Path) -> Schema:
    """Returns the schema of options that is compiled into a plugin."""
    for text in re.findall(rb'\{\s*"(?:\$schema|type)":[^\0]*', plugin.read_bytes()):
        with contextlib.suppress(ValueError):  # a part of another document
            schema: Schema = json.loads(text)
            return schema
    raise ValueError(f"{plugin} has no schema")


def plugins_page(sources: Path, built: Path) -> str:
    parts = [PLUGINS]
    for name in sorted(file.parent.name for file in sources.glob("*/plugin.cpp")):
        parts += [f"## {name}", table(HEADER, rows_of(schema_in(built / f"{name}.so")["properties"]))]
    return paragraphs(parts)
