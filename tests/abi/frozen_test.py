"""Goal: today's headers only add to ABI 1.0.

Method: compares their declarations and layout.golden with the frozen copies in 1.0/.  Planted
changes show that the comparison notices each kind of break.
"""

import re
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent


def headers(folder):
    return "".join(path.read_text() for path in sorted(folder.glob("kvstore/abi/*.h")))


def declarations(text):
    """Returns the macros, constants, types and members, without white space."""
    text = re.sub(r"/\*.*?\*/|\\\n", "", text, flags=re.DOTALL)
    found = [line for line in re.findall(r"(?m)^#define.*", text) if "_MINOR" not in line]
    text = re.sub(r"(?m)^#.*|KVS_BEGIN|KVS_END", "", text)
    for body in re.findall(r"enum\s*{(.*?)}", text, flags=re.DOTALL):
        found += body.split(",")
    for body, name in re.findall(r"struct \w+ {(.*?)} (\w+);", text, flags=re.DOTALL):
        found += [f"{name}:{member}" for member in body.split(";")]
    found += re.sub(r"{.*?}", "", text, flags=re.DOTALL).split(";")
    return {re.sub(r"\s", "", one) for one in found}


def layout(text):
    """Maps each struct to (size,), and each member to (offset, size)."""
    lines = [line.split() for line in text.splitlines()[1:]]
    return {words[0]: tuple(map(int, words[2::2])) for words in lines}


OLD_HEADERS, HEADERS = headers(HERE / "1.0"), headers(HERE / "../../core/abi/include")
OLD_LAYOUT, LAYOUT = (layout((path / "layout.golden").read_text()) for path in (HERE / "1.0", HERE))


def may_grow(name):
    return f"{name}.struct_size" in OLD_LAYOUT and name != "kvs_error"


def moved(now):
    """Returns the structs and members of 1.0 whose layout has changed in a forbidden way."""
    return {
        name
        for name, old in OLD_LAYOUT.items()
        if not (now.get(name, ()) >= old if may_grow(name) else now.get(name) == old)
    }


class FrozenTest(unittest.TestCase):
    def test_declarations_are_kept(self):
        self.assertEqual(declarations(OLD_HEADERS) - declarations(HEADERS), set())

    def test_layout_is_kept(self):
        self.assertEqual(moved(LAYOUT), set())

    def test_minimum_sizes_are_those_of_the_layout(self):
        sizes = re.findall(r"#define (\w+)_SIZE_1_0 (\d+)u", HEADERS)
        self.assertGreaterEqual(len(sizes), 10)
        for name, size in sizes:
            self.assertEqual(OLD_LAYOUT[name.lower()], (int(size),), name)

    def test_every_struct_is_frozen_or_has_a_size(self):
        text = re.sub(r"FROZEN element types.*?extensible structs", "", HEADERS, flags=re.DOTALL)
        for paragraph in text.split("\n\n"):
            if re.search(r"typedef struct \w+ {(?!\s*uint32_t struct_size;)", paragraph):
                self.assertIn("FROZEN", paragraph)

    def test_planted_changes_are_noticed(self):
        for old, new in [
            ("KVS_E_BUSY = -20", "KVS_E_BUSY = -200"),
            ("KVS_STATE_TABLES 16u", "KVS_STATE_TABLES 17u"),
            ("uint64_t truncate_from;", "int64_t truncate_from;"),
            ("uint64_t max_count,", "uint32_t max_count,"),
            ("typedef uint64_t kvs_node_id", "typedef int64_t kvs_node_id"),
        ]:
            self.assertIn(old, HEADERS)
            changed = HEADERS.replace(old, new)
            self.assertTrue(declarations(OLD_HEADERS) - declarations(changed), new)
        for name, place in [("kvs_op", (128,)), ("kvs_host", (72,)), ("kvs_call.flags", (8, 4))]:
            self.assertEqual(moved(LAYOUT | {name: place}), {name})
        self.assertEqual(moved(LAYOUT | {"kvs_host": (800,)}), set())


if __name__ == "__main__":
    unittest.main()
