"""A call into a library is bounded, or its statement can be stopped. No input here is slow: each only reaches a limit."""

import test_limits

ACUTE, DOT_BELOW = "chr(769)", "chr(803)"
# A library needs one step for each of these marks. The guard counts as if it needed one for each earlier mark.
MANY_MARKS = f"('a' || {ACUTE} || repeat({DOT_BELOW}, 2000))"


class Guards(test_limits.NodeCase):
    def setUp(self):
        self.start()
        self.connection = self.connect()

    def value(self, expression):
        outcome = self.outcome(self.connection, f"select {expression}")
        return outcome if isinstance(outcome, str) else outcome[0][0]

    def test_input_that_could_take_long_is_rejected_and_ordinary_input_is_not(self):
        calls = ["normalize({}) <> ''", "normalize({}, nfkd) <> ''", "({} is nfc normalized) is not null", "{} collate \"de-x-icu\" < 'b'",
                 "array[{}] collate \"de-x-icu\" < array['b']", "upper({} collate \"tr-x-icu\") <> ''",
                 "initcap({} collate \"tr-x-icu\") <> ''", "{} collate \"tr-x-icu\" not ilike 'b'"]
        for call in calls:
            with self.subTest(call):
                self.assertEqual(self.value(call.format(MANY_MARKS)), "54000")
                self.assertIs(self.value(call.format(f"repeat('a' || {ACUTE} || {DOT_BELOW}, 20000)")), True)
        # Marks that are in order need no sorting.
        self.assertEqual(self.value(f"length(normalize('a' || repeat({ACUTE}, 100000)))"), 100000)
        # The elements of an array share the limit.
        element = f"'a' || repeat({ACUTE}, 1000)"
        self.assertIs(self.value(f"array_fill({element}, array[2]) collate \"de-x-icu\" < array['b']"), True)
        self.assertEqual(self.value(f"array_fill({element}, array[3]) collate \"de-x-icu\" < array['b']"), "54000")

        # A setting is held as a string that Swift may normalize, and a value is not.
        self.assertEqual(self.value(f"length(set_config('my.setting', {MANY_MARKS}, true))"), 2002 + 2000 // 30)
        for call in ("lower({})", "reverse(reverse({}))", "btrim({})", "translate({}, 'b', 'c')", "format('%s', {})",
                     "btrim(quote_literal({}), chr(39))", "btrim(quote_ident({}), chr(34))", "substring({0} from {0})"):
            self.assertIs(self.value(f"{call.format(MANY_MARKS)} = {MANY_MARKS}"), True, call)
        text = self.value(MANY_MARKS)
        self.assertEqual(self.value(f"'{text}'"), text)
        self.assertEqual(self.cluster.call("POST", "/v1/sql", {"statement": f"select '{text}'"}).json["rows"], [[text]])
        self.assertEqual(self.outcome(self.connection, f"comment on schema public is '{text}'"), "54000")

        # The scanner would read each of these operators only once, and reject it.
        self.assertEqual(self.value(", ".join([f"1 {'<' * 900} 2"] * 20)), "54001")
        with self.assertRaisesRegex(Exception, "too many consecutive operator characters"):
            self.connection.execute(f"do $$ begin perform 1 {'<' * 5000} 2; end $$")
        self.connection.execute(f"do $$ begin /*{'*' * 5000}*/ perform '{'<' * 5000}'; --{'-' * 5000}\nend $$")

    def test_a_slow_password_hash_can_be_stopped(self):
        self.connection.execute("create extension pgcrypto")
        for salt in ("gen_salt('bf', 9)", "gen_salt('xdes', 8191)"):
            self.assertIs(self.value(f"crypt('a', h) = h and crypt('b', h) <> h from crypt('a', {salt}) h"), True)
        # Nothing after the call checks for an interrupt.
        self.connection.execute("set statement_timeout = 100")
        for salt in ("gen_salt('bf', 15)", "gen_salt('xdes', 8388607)"):
            before = self.cpu_seconds()
            self.assertEqual(self.value(f"crypt('a', {salt})"), "57014")
            self.assertLess(self.cpu_seconds() - before, 1, "the statement ends before the hash does")

    def cpu_seconds(self):
        with open(f"/proc/{self.process.pid}/stat") as stat:
            return sum(map(int, stat.read().rsplit(")", 1)[1].split()[11:13])) / 100
