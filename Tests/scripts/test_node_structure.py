"""The components of a node, and their layers within each module (Docs/Decisions/0042 and 0304).

The compiler enforces the order of the modules.
"""

import re
import unittest

from swift_sources import code, read_sources

NODE_FILES = {"Node/Node.swift", "Node/Node+Driver.swift"}
# The folders of each module, from the lowest layer to the highest. Control has one layer, and no folders.
LAYERS = {
    "Lane": [
        ["Core", "DiskPool", "Shares", "Tracing", "Turns", "Wire"],
        ["Peers", "Clock", "Routing", "Rendering"],
        ["Replication", "Pacing", "Reads", "MVCC", "LockDrain"],
        ["Transactions", "LockReclaim", "TableFences", "CachedTables"],
        ["Sessions", "TableLocks", "ChangeReports", "ReplicaReads", "RemoteLocks"],
        ["Settings"],
        ["Storage", "Repair", "Startup"],
    ],
    "Streams": [["Changes", "ClientLeases"], ["Datacenters", "Failover"], ["Watches"]],
    "Node": [["Settings", "Upgrades"], ["Status", "Diagnostics"], ["Dispatch"]],
}
LAYER_OF = {(module, folder): number for module, layers in LAYERS.items() for number, folders in enumerate(layers) for folder in folders}
LAYER_OF["Control", None] = 0
MODULES = {module for module, _ in LAYER_OF}

TYPE = re.compile(r"^(?:[@\w]+ )*?(class|struct) (\w+)[^\n]*\{\n(.*?)^\}", re.M | re.S)
INITIALIZER = re.compile(r"^  (?:\w+ )*init\b(?:[^\n]*\}$|.*?^  \}$)", re.M | re.S)
# Its modifiers, `let` or `var`, its name, and its type or initial value. It may have observers, but no getter.
STORED_PROPERTY = re.compile(r"^  ((?:[@\w][\w()]* )*?)(let|var) (\w+)([^{\n]*)(?:\{\s*(?:didSet|willSet).*)?$", re.M)


class Type:
    """A top-level class or struct."""

    def __init__(self, folder, kind, body):
        self.folder = folder
        self.module = folder[0]
        self.is_class = kind == "class"
        self.properties = STORED_PROPERTY.findall(body)
        self.held = {name for *_, rest in self.properties for name in re.findall(r"\b[A-Z]\w*\b(?!\.)", rest)}
        self.constructed = calls("\n".join([rest for *_, rest in self.properties] + INITIALIZER.findall(body)))


def calls(text):
    """Returns the names that `text` calls, in the order in which the calls return."""
    running = []
    returned = []
    for match in re.finditer(r"([\w.]*)\(|\)", text):
        if match[0] == ")":
            returned.append(running.pop())
        else:
            running.append(match[1])
    return returned


class Structure:
    """The types in the modules of a node among `files`. Each rule returns its violations."""

    def __init__(self, files):
        self.files = {path: code(text) for path, text in files.items() if path.split("/")[0] in MODULES}
        self.types = {
            name: Type(folder_of(path), kind, body)
            for path, text in self.files.items()
            for kind, name, body in TYPE.findall(text)
        }
        self.components = self.parts("Node")

    def parts(self, name):
        """Returns the classes that a type constructs when it is initialized, and their parts, in the order of construction."""
        found = []
        for part in self.types[name].constructed:
            if part in self.types and self.types[part].is_class:
                found += self.parts(part) + [part]
        return found

    def folders(self):
        return {folder_of(path) for path in self.files}

    def folders_without_layer(self):
        return sorted(f"{module}/{folder}" for module, folder in self.folders() - set(LAYER_OF) if folder)

    def components_without_layer(self):
        return [name for name in self.components if self.types[name].folder not in LAYER_OF]

    def references_to_node(self):
        beside = {path: text for path, text in self.files.items() if path.startswith("Node/") and path not in NODE_FILES}
        return [path for path, text in beside.items() if re.search(r"\bNode\b", text)]

    def holders_of_later_components(self):
        return [
            f"{name} holds {other}"
            for position, name in enumerate(self.components)
            for other in self.components[position:]
            if other in self.types[name].held
        ]

    def holders_of_higher_layers(self):
        return [
            f"{name} holds {other}"
            for name, type in self.types.items()
            for other in self.components
            if other in type.held and type.folder in LAYER_OF and type.module == self.types[other].module
            if LAYER_OF.get(self.types[other].folder, 0) > LAYER_OF[type.folder]
        ]

    def exposed_state(self):
        """Lane is exempt: it holds the outputs that all components share."""
        return [
            f"{name}.{property}"
            for name in self.components
            for modifiers, keyword, property, _ in self.types[name].properties
            if name != "Lane" and keyword == "var" and not re.search(r"\bprivate\b", modifiers)
        ]


def folder_of(path):
    """Returns the module of a file, and the folder directly below it that contains the file, or None."""
    parts = path.split("/")
    return parts[0], parts[1] if len(parts) > 2 else None


class NodeStructure(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.sources = read_sources()
        cls.node = Structure(cls.sources)

    def test_components_are_found(self):
        self.assertIn("Lane", self.node.types["RequestRouter"].held)
        self.assertLessEqual({"Tracer", "StatusSearch", "SessionCalls", "LinkService", "JobRunner"}, set(self.node.components))

    def test_every_folder_and_component_has_a_layer(self):
        self.assertEqual(self.node.folders_without_layer(), [])
        self.assertEqual(self.node.components_without_layer(), [])

    def test_the_layers_list_only_existing_folders(self):
        self.assertLessEqual(set(LAYER_OF), self.node.folders())

    def test_only_node_and_its_driver_interface_extend_node(self):
        extending = {path for path, text in self.sources.items() if re.search(r"\bextension Node\b", code(text))}
        self.assertLessEqual(extending, NODE_FILES)

    def test_no_component_refers_to_node(self):
        self.assertEqual(self.node.references_to_node(), [])

    def test_components_hold_only_earlier_components(self):
        """This rules out retain cycles."""
        self.assertEqual(self.node.holders_of_later_components(), [])

    def test_no_type_holds_a_component_of_a_higher_layer(self):
        self.assertEqual(self.node.holders_of_higher_layers(), [])

    def test_only_its_owner_can_change_the_state_of_a_component(self):
        self.assertEqual(self.node.exposed_state(), [])


def example(member="", more=None):
    """Returns a node with a composite component. Its first part, Client, has `member`."""
    return Structure(
        {
            "Node/Node.swift": "final class Node {\n  init() {\n    feeds = Feeds()\n    all = Transactions()\n  }\n}\n",
            "Lane/Sessions/Feeds.swift": "final class Feeds {\n}\n",
            "Lane/Transactions/Transactions.swift": "final class Transactions {\n  init() { calls = Calls(Client()) }\n}\n",
            "Lane/Transactions/Client.swift": f"final class Client {{\n  {member}\n}}\n",
            "Lane/Transactions/Coordinator/Calls.swift": "final class Calls {\n  private var client: Client\n}\n",
            **(more or {}),
        }
    )


class RulesCanFail(unittest.TestCase):
    def test_the_example_obeys_the_rules(self):
        node = example("var count: Int { 0 }  // Node")
        self.assertEqual(node.components, ["Feeds", "Client", "Calls", "Transactions"])
        self.assertEqual(node.folders_without_layer() + node.components_without_layer() + node.references_to_node(), [])
        self.assertEqual(node.holders_of_later_components() + node.holders_of_higher_layers() + node.exposed_state(), [])

    def test_a_new_folder(self):
        self.assertEqual(example(more={"Lane/Triggers/Trigger.swift": ""}).folders_without_layer(), ["Lane/Triggers"])

    def test_a_component_outside_the_folders(self):
        node = example("let timer = Timer()", {"Lane/Timer.swift": "final class Timer {\n}\n"})
        self.assertEqual(node.components_without_layer(), ["Timer"])

    def test_a_reference_to_node(self):
        node = example(more={"Node/Status/Report.swift": "struct Report {\n  unowned let node: Node\n}\n"})
        self.assertEqual(node.references_to_node(), ["Node/Status/Report.swift"])

    def test_a_part_that_holds_a_later_part_or_its_container(self):
        self.assertEqual(example("private var calls: [Calls]").holders_of_later_components(), ["Client holds Calls"])
        self.assertEqual(example("let all: Transactions").holders_of_later_components(), ["Client holds Transactions"])

    def test_a_part_or_a_struct_that_holds_a_higher_layer(self):
        self.assertEqual(example("private let feeds: Feeds?").holders_of_higher_layers(), ["Client holds Feeds"])
        node = example(more={"Lane/Core/Task.swift": "struct Task {\n  let calls: Calls\n}\n"})
        self.assertEqual(node.holders_of_higher_layers(), ["Task holds Calls"])

    def test_a_part_with_exposed_state(self):
        for member in ["var count = 0", "package var count: Int", "var count = 0 { didSet { check() } }"]:
            self.assertEqual(example(member).exposed_state(), ["Client.count"], member)


if __name__ == "__main__":
    unittest.main()
