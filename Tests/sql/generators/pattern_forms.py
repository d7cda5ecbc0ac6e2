"""Generates regular expressions, each with flags and a text that often matches."""

import random

LETTERS = "aaabbbc"
OTHERS = ["A", "B", "1", "_", " ", " ", "\n", "-", ".", "é", "É", "ß", "ǅ", "İ", "१", "ि", "€", "\u00a0", "𐐀"]
CLASSES = "alnum alpha ascii blank cntrl digit graph lower print punct space upper word xdigit".split()
CONSTRAINTS = ["^", "^", "$", "$", r"\A", r"\Z", r"\m", r"\M", r"\y", r"\Y", "[[:<:]]", "[[:>:]]"]
ESCAPES = [r"\d", r"\D", r"\s", r"\S", r"\w", r"\W", r"\n", r"\141", r"\x62", r"\u00e9", r"\.", r"\cJ"]
# Pieces of all three syntaxes. Most sequences of them are errors, or valid in a surprising way.
FRAGMENTS = [*r"a a b b 0 1 2 8 , - - ^ $ . * * + ? ? | ( ( ) ) [ [ ] ] { } \ \ \( \) \{ \} \< \> \1 \2 \10 \d \W \y \x \u #".split(),
             *"(?: (?= (?<! (?# (?i) (?x) (?e) (?b) (?q) (?n) *** ***= ***: [^ [: :] [. .] [= =] alpha space hyphen {1,2} {2}".split(),
             " ", "\n", "é"]


class Generator:
    """A part is a pattern, and a function that returns a text which probably matches it."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        # Each pattern omits some features, so that the others meet more often.
        self.has = {name: self.random.random() < share for name, share in (
            ("constraints", 0.35), ("lookarounds", 0.2), ("references", 0.3), ("lazy", 0.55), ("wide", 0.3), ("bounds", 0.5))}
        self.opened = 0
        self.closed = []
        self.captured = {}

    def character(self):
        return self.random.choice(OTHERS if self.has["wide"] and self.random.random() < 0.4 else LETTERS)

    def bracket(self):
        choices = [self.character, self.character, lambda: self.random.choice(["a-b", "b-z", "A-Z", "0-é", "[=a=]", "[.b.]"])]
        if self.has["wide"]:
            choices += [lambda: f"[:{self.random.choice(CLASSES)}:]", lambda: self.random.choice(ESCAPES)]
        items = "".join(self.random.choice(choices)() for _ in range(self.random.randint(1, 3)))
        return f"[{self.random.choice(['', '', '^'])}{items}]"

    def group(self, depth, is_in_lookaround):
        if self.random.random() < 0.3:
            pattern, sample = self.alternation(depth, is_in_lookaround)
            return f"(?:{pattern})", sample
        self.opened += not is_in_lookaround
        number = self.opened
        pattern, sample = self.alternation(depth, is_in_lookaround)
        if not is_in_lookaround:
            self.closed.append(number)

        def capture():
            self.captured[number] = sample()
            return self.captured[number]

        return f"({pattern})", capture

    def atom(self, depth, is_in_lookaround):
        kind = self.random.random()
        if self.has["references"] and self.closed and not is_in_lookaround and self.random.random() < 0.3:
            number = self.random.choice(self.closed)
            return f"\\{number}", lambda: self.captured.get(number, "")
        if kind < 0.4 and depth > 0:
            return self.group(depth - 1, is_in_lookaround)
        if kind < 0.75:
            character = self.character()
            return character, lambda: character
        return self.random.choice([".", ".", self.bracket(), self.random.choice(ESCAPES if self.has["wide"] else [r"\w"])]), self.character

    def item(self, depth, is_in_lookaround):
        if self.has["constraints"] and self.random.random() < 0.15:
            return self.random.choice(CONSTRAINTS), str
        if self.has["lookarounds"] and depth > 0 and self.random.random() < 0.2:
            return f"(?{self.random.choice(['=', '!', '<=', '<!'])}{self.alternation(depth - 1, True)[0]})", str
        pattern, sample = self.atom(depth, is_in_lookaround)
        if self.random.random() < 0.5:
            return pattern, sample
        counts = [("*", 0, 3), ("+", 1, 3), ("?", 0, 1)]
        if self.has["bounds"]:
            counts += [self.random.choice([("{0}", 0, 0), ("{1}", 1, 1), ("{2}", 2, 2), ("{1,1}", 1, 1), ("{2,2}", 2, 2)]),
                       self.random.choice([("{0,2}", 0, 2), ("{1,3}", 1, 3), ("{2,3}", 2, 3), ("{2,}", 2, 4), ("{0,}", 0, 2)])]
        symbol, least, most = self.random.choice(counts)
        lazy = "?" if self.has["lazy"] and self.random.random() < 0.4 else ""
        return pattern + symbol + lazy, lambda: "".join(sample() for _ in range(self.random.randint(least, most)))

    def branch(self, depth, is_in_lookaround):
        items = [self.item(depth, is_in_lookaround) for _ in range(self.random.choice([0, 1, 1, 1, 2, 2, 2, 2, 3, 3, 4]))]
        return "".join(pattern for pattern, _ in items), lambda: "".join(sample() for _, sample in items)

    def alternation(self, depth, is_in_lookaround):
        branches = [self.branch(depth, is_in_lookaround) for _ in range(self.random.choice([1, 1, 1, 1, 2, 2, 3]))]
        return "|".join(pattern for pattern, _ in branches), lambda: self.random.choice(branches)[1]()

    def noise(self, count):
        return "".join(self.character() for _ in range(self.random.randint(0, count)))

    def case(self):
        flags = self.random.choice(["", "", "", "", "i", "i", "n", "p", "w", "x"])
        if self.random.random() < 0.15:
            pieces = self.random.choices(FRAGMENTS, k=self.random.randint(1, 7))
            text = "".join(self.random.choice([piece, piece[-1], "", "a"]) for piece in pieces)
            return "".join(pieces), flags + self.random.choice(["", "", "", "b", "e", "q"]), text
        pattern, sample = self.alternation(self.random.randint(1, 3), False)
        # PostgreSQL needs exponential time for some long texts.
        text = self.noise(2) + sample()[:14] + self.noise(2) if self.random.random() < 0.75 else self.noise(10)
        return pattern, flags, text


def case(seed):
    """Returns a pattern, its flags and a text."""
    return Generator(seed).case()
