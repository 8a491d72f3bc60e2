"""Turns the code in a page into programs."""
import re

from languages import ROOT

from harness.blocks import blocks_of

FRAMES = {
    "python": "import time\nimport kvstore\nkv = kvstore.Client()\n%s",
    "typescript": 'import { Client, key, op } from "kvstore-client";\nconst kv = new Client();\n%s',
    "go": """package main
import ("cmp"; "context"; "errors"; "fmt"; "log"; "time"; "kvstore.internal/kvstore")
var _, _, _ = cmp.Or(0), errors.Is, time.Second
func check(err error) { if err != nil { log.Fatal(err) } }
func main() { ctx := context.Background(); kv, err := kvstore.New(kvstore.Config{}); check(err)
%s}""",
}


def code_in(page, language):
    fence = "ts" if language == "typescript" else language
    return [block.text for block in blocks_of((ROOT / page).read_text()) if block.words == [fence]]


def for_node(text, node):
    return re.sub(r"127\.0\.0\.1:808\d", f"127.0.0.1:{node.http_port}", text)
