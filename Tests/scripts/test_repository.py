"""The files of the repository: links and named paths lead somewhere."""

import collections
import functools
import pathlib
import re
import tempfile
import unittest
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parents[2]
FOLDERS = ("ChaosTests", "Cluster", "Deploy", "Docs", "Sources", "Tests", "findings")
PATH = re.compile(r"(?:(?<![\w/.-])|(?<=\$root/))(?:Sources|Tests|Docs)/[\w+*./-]*[\w*]")
# The paths in these files and folders need not exist, for these reasons.
UNCHECKED = {
    "CHANGELOG.md": "It names the files of earlier releases.",
    "Tests/Unit/SQLTests/Scripts/": "Recorded scripts do not change when a file moves.",
    "Tests/client-package/run": "It creates another package.",
    "Tests/scripts/": "These tests create other repositories.",
    "findings/": "The scripts are about other projects.",
}


def read_files():
    """Returns the text of every text file that is not hidden, by its path from the root."""
    files = {}
    for path in [*ROOT.iterdir(), *(path for folder in FOLDERS for path in (ROOT / folder).rglob("*"))]:
        name = path.relative_to(ROOT)
        if path.is_file() and not any(part.startswith(".") for part in name.parts):
            try:
                files[str(name)] = path.read_text(encoding="utf-8")
            except UnicodeDecodeError:
                continue
    return files


def prose(path):
    """Returns a Markdown file without its fenced code blocks."""
    return re.sub(r"^ *```.*?^ *```", "", path.read_text(encoding="utf-8"), flags=re.M | re.S)


@functools.cache
def anchors(path):
    """Returns the anchors that GitHub gives the headings of a Markdown file."""
    headings = re.findall(r"^#+ (.*)", prose(path), re.M)
    counts = collections.Counter(re.sub(r"\]\(.*?\)|[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings)
    return {f"{name}-{number}" if number else name for name, count in counts.items() for number in range(count)}


def broken_links(path):
    """Yields the relative links of a Markdown file whose files or headings do not exist."""
    for link in re.findall(r"\]\(([^\s():]+)\)", prose(path)):
        name, _, anchor = urllib.parse.unquote(link).partition("#")
        target = (path.parent / name).resolve() if name else path
        if not target.exists() or (anchor and target.suffix == ".md" and anchor not in anchors(target)):
            yield link


@functools.cache
def exists(path):
    """Returns whether a path, which may be a pattern or end with only the number of a decision, matches a file or folder."""
    return any(ROOT.glob(re.sub(r"(?<=Decisions/\d{4})$", "-*.md", path)))


def missing_paths(text):
    return [path for path in PATH.findall(text) if not exists(path)]


def unquoted_names(text):
    """Returns the values that advice interpolates into a command, apart from those that the cluster chooses."""
    commands = re.findall(r"`(?:fscluster|select) [^`\n]*", text)
    return [name for command in commands for name in re.findall(r"\\\(([^)]*)", command) if not re.search(r"\b(pid|snapshot|node|id)$", name)]


class Repository(unittest.TestCase):
    maxDiff = None

    @classmethod
    def setUpClass(cls):
        cls.files = read_files()

    def test_relative_links_and_their_anchors_exist(self):
        self.assertEqual([f"{name}: {link}" for name in self.files if name.endswith(".md") for link in broken_links(ROOT / name)], [])

    def test_named_paths_exist(self):
        checked = [name for name in self.files if not name.startswith(tuple(UNCHECKED))]
        self.assertEqual([f"{name}: {path}" for name in checked for path in missing_paths(self.files[name])], [])

    def test_findings_put_names_into_commands_only_with_advised_command(self):
        folders = ("Sources/Server/Findings/", "Sources/Programs/fscluster/Diagnostics/", "Sources/Programs/fscluster/Status/")
        self.assertEqual([f"{name}: {found}" for name in self.files if name.startswith(folders) for found in unquoted_names(self.files[name])], [])

    def test_api_and_sql_tests_are_in_the_subfolders_where_their_runners_look(self):
        self.assertEqual([name for name in self.files if re.fullmatch(r"Tests/(api|sql)/test_\w+\.py", name)], [])


class RulesCanFail(unittest.TestCase):
    def test_a_missing_file_or_heading(self):
        with tempfile.TemporaryDirectory() as place:
            page = pathlib.Path(place, "a.md")
            page.write_text("# The `x`, y\n```\n# z\n```\n[](a.md#the-x-y) [](#z) [](b.md) [](https://example.com)")
            self.assertEqual(list(broken_links(page)), ["#z", "b.md"])

    def test_a_missing_path(self):
        text = "Docs/Decisions/0001, Docs/Decisions/9999, `Tests/*/run`, $root/Sources/Absent and Docs/README.md."
        self.assertEqual(missing_paths(text), ["Docs/Decisions/9999", "Sources/Absent"])

    def test_a_name_in_a_command(self):
        self.assertEqual(unquoted_names(r'"Run `fscluster drop \(name)` or `fscluster drain \(node)` for \(user)."'), ["name"])


if __name__ == "__main__":
    unittest.main()
