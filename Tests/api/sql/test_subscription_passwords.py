"""The encryption of a subscription's password with ca/secret-keys."""

import base64
import pathlib
import secrets

import marks
import test_subscriber
from source_server import PASSWORD


@marks.full
class Passwords(test_subscriber.Case):
    def setUp(self):
        self.cluster = test_subscriber.start_cluster(self.addCleanup)
        super().setUp()
        self.keys = pathlib.Path(self.cluster.path, "ca/secret-keys")
        self.both(test_subscriber.SIMPLE)

    def write_keys(self, *lines):
        new = self.keys.with_suffix(".new")
        new.touch(0o600)
        new.write_text("\n".join(lines))
        new.replace(self.keys)

    def stored(self):
        """Returns the definition as a backup gets it."""
        rows = self.cluster.call("GET", "/v1/tables/sql.subscriptions/rows", headers={"fs-schema": "fs_storage"}).json["rows"]
        values = (base64.b64decode(row["value"]).decode() for row in rows)
        return next(value for value in values if "shownConnection" in value)

    def warnings(self):
        return " ".join(warning["cause"] for warning in self.cluster.call("GET", "/v1/warnings").json["warnings"])

    def assert_reconnects(self, key):
        self.alter("disable", "enable")
        self.source.execute(f"insert into t values ({key})")
        self.assert_equal("t")

    def test_no_file_has_the_password(self):
        self.subscribe()
        self.alter(f"connection '{self.connection_string}'")
        self.assert_reconnects(1)
        self.assertNotIn(PASSWORD, self.stored())
        self.assertEqual(self.warnings(), "")
        contents = [path.read_bytes() for path in pathlib.Path(self.cluster.path).rglob("*") if path.is_file()]
        self.assertTrue(any(b"shownConnection" in content for content in contents))
        self.assertFalse(any(PASSWORD.encode() in content for content in contents))

    def test_a_key_can_be_added_replaced_and_lost(self):
        first, second = secrets.token_hex(32), secrets.token_hex(32)
        # This stores what release 1.1 has stored.
        self.keys.unlink()
        self.subscribe()
        self.assertIn(PASSWORD, self.stored())
        self.wait(lambda: "is stored unencrypted" in self.warnings())

        self.write_keys(first)
        self.wait(lambda: PASSWORD not in self.stored() and not self.warnings())
        sealed = self.stored()
        self.write_keys(second, first)
        self.wait(lambda: self.stored() != sealed)
        self.write_keys(second)
        self.assert_reconnects(1)

        self.write_keys(first)
        self.wait(lambda: "cannot be decrypted on n1" in self.warnings())
        self.alter("disable", "enable")
        self.stops("55000", "cannot decrypt the password")
        self.alter(f"connection '{self.connection_string}'")
        self.assert_reconnects(2)
        self.wait(lambda: not self.warnings())
