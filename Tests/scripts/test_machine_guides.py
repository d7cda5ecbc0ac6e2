"""Tests/machines/run takes too long for the default run. These tests notice at once if a guide and that test drift apart."""

import pathlib
import sys
import unittest

MACHINES = pathlib.Path(__file__).resolve().parents[1] / "machines"
sys.path.insert(0, str(MACHINES))

import guides


class Guides(unittest.TestCase):
    def test_each_name_finds_another_block(self):
        self.assertEqual(len({guides.block(name) for name in guides.BLOCKS}), len(guides.BLOCKS))

    def test_every_block_is_listed(self):
        self.assertEqual(guides.unlisted_blocks(), [])

    def test_every_item_of_the_checklist_is_ticked_or_excused(self):
        steps = (MACHINES / "steps.py").read_text()
        self.assertEqual([item for item in guides.checklist_items() if f'"{item}"' not in steps], list(guides.UNTICKED))


if __name__ == "__main__":
    unittest.main()
