"""The page of the HTTP routes, from the OpenAPI document and a file of examples."""
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from .markdown import paragraphs, table

Json = dict[str, Any]
METHODS = ("get", "put", "post", "delete")


def resolve(node: Json, base: Json) -> Json:
    if "$ref" not in node:
        return node
    target = base
    for name in node["$ref"].split("/")[1:]:
        target = target[name]
    return {**resolve(target, base), **node}


def read_operations(folder: Path) -> dict[str, Json]:
    """Returns the operations by a name such as "GET /kv", with the parameters of their paths."""
    return {f"{method.upper()} {path.removeprefix('/api/v1')}":
            {**item[method], "parameters": item.get("parameters", []) + item[method].get("parameters", [])}
            for file in sorted(folder.glob("*.json"))
            for path, item in json.loads(file.read_text())["paths"].items()
            for method in METHODS if method in item}


def meaning_of(described: Json, schema: Json) -> str:
    facts = [described.get("description", "")]
    if "enum" in schema:
        facts.append("One of " + ", ".join(f"`{choice}`" for choice in schema["enum"]) + ".")
    if "enum" in schema.get("items", {}):
        facts.append("A list of " + ", ".join(f"`{choice}`" for choice in schema["items"]["enum"]) + ".")
    if schema.get("default", False) is not False:
        facts.append(f"Default: `{json.dumps(schema['default']).strip(chr(34))}`.")
    return " ".join(facts).strip().replace("<", "&lt;")


def parameter_row(parameter: Json) -> list[str]:
    is_required = parameter.get("required") and parameter["in"] != "path"
    return [f"`{parameter['name']}`", parameter["in"] + (", required" if is_required else ""),
            meaning_of(parameter, parameter["schema"])]


def is_common(parameter: Json) -> bool:
    return "$ref" in parameter and parameter["in"] != "path"


def body_rows(operation: Json, base: Json) -> Iterator[list[str]]:
    content = operation.get("requestBody", {}).get("content", {})
    body = resolve(content.get("application/json", {}).get("schema", {}), base)
    for name, field in body.get("properties", {}).items():
        schema = resolve(field, base)
        place = "body, required" if name in body.get("required", []) else "body"
        yield [f"`{name}`", place, meaning_of(schema, schema) or schema.get("type", "").capitalize() + "."]


def describe(operation: Json, base: Json) -> list[str]:
    parameters = [resolve(parameter, base) for parameter in operation["parameters"]]
    rows = [parameter_row(parameter) for parameter in parameters if not is_common(parameter)]
    common = ", ".join(f"`{parameter['name']}`" for parameter in parameters if is_common(parameter))
    responses = [f"* {status}: {response['description']}"
                 for status, response in operation["responses"].items() if "description" in response]
    return [operation["summary"], operation.get("description", ""),
            table(["name", "in", "meaning"], [*rows, *body_rows(operation, base)]),
            common and f"[Common parameters](#common-parameters): {common}.", "\n".join(responses)]


def page(folder: Path, examples: Path) -> str:
    """Returns the file of examples, with the description of each route below its heading."""
    base, operations = json.loads((folder / "base.json").read_text()), read_operations(folder)
    head, *sections = re.split(r"^### (.*)\n", examples.read_text(), flags=re.M)
    names = sections[::2]
    if wrong := set(names) ^ set(operations):
        raise ValueError(f"only one of {examples.name} and the OpenAPI document has " + ", ".join(sorted(wrong)))

    common = [parameter for parameter in base["components"]["parameters"].values() if parameter["in"] != "path"]
    parts = [head.replace("<!-- description -->", base["info"]["description"])
             .replace("<!-- parameters -->", table(["name", "in", "meaning"], map(parameter_row, common)))]
    for name, example in zip(names, sections[1::2], strict=True):
        if not re.search(r"^```bash run.*?^```text (output|sample)", example, re.M | re.S):
            raise ValueError(f"{name} needs a request and a response in {examples.name}")
        parts += [f"### {name}", *describe(operations[name], base), example]
    return paragraphs(parts)
