"""Deploy/sbom/scan, on invented components and the invented vulnerabilities of fictitious-osv.json."""

import json
import pathlib
import subprocess
import tempfile
import unittest
import urllib.parse
import zipfile

HERE = pathlib.Path(__file__).resolve().parent
SCAN = HERE.parents[1] / "Deploy/sbom/scan"
OSV = HERE / "fictitious-osv.json"


def widget(version):
    return f"pkg:swift/example.com/acme/Widget@{version}"


def gadget(source_version, release=12):
    """Returns a binary package whose name and version differ from those of its source."""
    upstream = urllib.parse.quote(f"gadget@{source_version}", safe="")
    return f"pkg:deb/debian/libgadget1@9%3A9?arch=amd64&distro=debian-{release}&upstream={upstream}"


class Scan(unittest.TestCase):
    def setUp(self):
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def scan(self, purl, *arguments, source=OSV):
        bom = self.folder / "bom"
        bom.write_text(json.dumps({"bomFormat": "CycloneDX", "components": [{"name": "part", "purl": purl}]}))
        return subprocess.run([SCAN, bom, source, *arguments], capture_output=True, text=True, check=False)

    def findings(self, purl, *arguments, source=OSV):
        """Returns the number and the fix of each finding."""
        done = self.scan(purl, "--json", *arguments, source=source)
        found = [(int(one["id"].split("-")[1]), one["fixed"]) for one in json.loads(done.stdout)["findings"]]
        self.assertEqual(done.returncode, 1 if found else 0, done.stderr)
        return found

    def test_swift_versions(self):
        cases = {
            "0.0.0-alpha": [(1, "1.2.0")], "1.2.0-rc.1": [(1, "1.2.0")], "1.2.0": [], "2.0.0-beta.1": [],
            "2.0.0-beta.10": [(1, "2.10.0")], "2.9.0": [(1, "2.10.0")], "2.10": [], "3.0.0": [(2, None)], "3.1.0": [(2, None)],
            "3.1.1": [], "3.5.0": [(2, None)], "4.0.0": [], "4.0.1": [(3, None)]}
        for version, expected in cases.items():
            self.assertEqual(self.findings(widget(version)), expected, version)

    def test_debian_source_versions(self):
        affected = [(5, "1:2.10-1+deb12u2")]
        cases = {"3.0-1": affected, "1:2.9-1": affected, "1:2.10-1+deb12u2~1": affected, "1:2.10-1+deb12u2": [], "1:2.10-1+deb12u10": []}
        for version, expected in cases.items():
            self.assertEqual(self.findings(gadget(version)), expected, version)
        self.assertEqual(self.findings(gadget("2:1", release=11)), [(5, None)])

    def test_findings_can_be_ignored(self):
        for name in ("FICTITIOUS-1", "FICTITIOUS-ALIAS-1"):
            self.assertEqual(self.findings(widget("1.0.0"), "--ignore", name), [])
        self.assertEqual(self.findings(widget("3.0.0"), "--only-fixed"), [])
        self.assertIn("FICTITIOUS-1  part 1.0.0  fixed in 1.2.0", self.scan(widget("1.0.0"), "--only-fixed").stdout)

    def test_archives_and_directories_are_read(self):
        (self.folder / "tree/nested").mkdir(parents=True)
        with zipfile.ZipFile(self.folder / "all.zip", "w") as archive:
            for record in json.loads(OSV.read_text()):
                archive.writestr(f"{record['id']}.json", json.dumps(record))
                (self.folder / f"tree/nested/{record['id']}.json").write_text(json.dumps(record))
        for name in ("all.zip", "tree"):
            self.assertEqual(self.findings(widget("1.0.0"), source=self.folder / name), [(1, "1.2.0")])

    def test_a_scan_that_checks_nothing_fails(self):
        cases = {"[]": "no record is about", "{": "not valid JSON", '{"a": 1}': "not in OSV format"}
        for text, message in cases.items():
            (self.folder / "osv.json").write_text(text)
            done = self.scan(widget("1.0.0"), source=self.folder / "osv.json")
            self.assertEqual((done.returncode, message in done.stderr), (2, True), done.stderr)
        self.assertEqual(self.scan(widget("1.0.0"), source=self.folder / "absent").returncode, 2)
        self.assertEqual(self.scan(widget("main")).returncode, 2)


if __name__ == "__main__":
    unittest.main()
