"""The structure of Sources/Node: components and their layers (Docs/Decisions/0042)."""

import pathlib
import re
import unittest

SOURCES = pathlib.Path(__file__).resolve().parents[2] / "Sources"
NODE = SOURCES / "Node"
NODE_FILES = {"Node.swift", "Node+Driver.swift"}
# A component may hold components of its own layer and of lower ones. Rendering has no layer: its components are
# ordered only by the order of construction.
LAYERS = [["Core"], ["Peers", "Routing"], ["Replication", "Reads", "MVCC"], ["Storage", "Repair", "Cluster"], ["Dispatch"]]
LAYER_OF = {folder: number for number, folders in enumerate(LAYERS) for folder in folders}


def code(path):
    """Returns a Swift file without its comments and single-line string literals."""
    return re.sub(r'"(?:[^"\\\n]|\\.)*"|//.*', "", path.read_text(encoding="utf-8"))


FILES = {path.relative_to(NODE): code(path) for path in sorted(NODE.rglob("*.swift"))}
# In the order in which Node constructs them.
COMPONENTS = re.findall(r"^  let \w+: (\w+)$", FILES[pathlib.Path("Node.swift")], re.M)


def component(name):
    """Returns the folder and the class body of a component."""
    for path, text in FILES.items():
        if match := re.search(rf"^final class {name} \{{\n(.*?)^\}}", text, re.M | re.S):
            return path.parts[0], match[1]
    raise AssertionError(f"{name} is not a final class")


def collaborators(name):
    held = re.findall(r"^  (?:private )?(?:let|var) \w+: (\w+)\??$", component(name)[1], re.M)
    return [other for other in held if other in COMPONENTS]


class NodeStructure(unittest.TestCase):
    def test_components_are_found(self):
        self.assertIn("Lane", collaborators("RequestRouter"))

    def test_only_node_and_its_driver_interface_extend_node(self):
        extending = {path.name for path in SOURCES.rglob("*.swift") if re.search(r"\bextension Node\b", code(path))}
        self.assertLessEqual(extending, NODE_FILES)

    def test_no_component_refers_to_node(self):
        referring = {str(path) for path, text in FILES.items() if re.search(r"\bNode\b", text)}
        self.assertLessEqual(referring, NODE_FILES)

    def test_components_hold_only_earlier_components(self):
        """This rules out retain cycles."""
        for position, name in enumerate(COMPONENTS):
            self.assertLessEqual(set(collaborators(name)), set(COMPONENTS[:position]), name)

    def test_components_hold_nothing_of_a_higher_layer(self):
        for name in COMPONENTS:
            for other in collaborators(name):
                own, held = LAYER_OF.get(component(name)[0]), LAYER_OF.get(component(other)[0])
                if own is not None and held is not None:
                    self.assertLessEqual(held, own, f"{name} holds {other}")

    def test_only_its_owner_can_change_the_state_of_a_component(self):
        """Lane is exempt: it holds the outputs that all components share."""
        for name in COMPONENTS:
            if name != "Lane":
                self.assertEqual(re.findall(r"^  var \w+[^{\n]*$", component(name)[1], re.M), [], name)


if __name__ == "__main__":
    unittest.main()
