import Testing

@testable import TestSQL

@Suite struct ParameterPlanTests {
  private let node = MemoryNode()

  init() {
    node.run([
      """
      create table t (id integer primary key, kind integer, size integer, name text, state text, at timestamptz, data jsonb);
      insert into t select g, case when g > 10 then 0 else g end, g, 'n' || g, case when g % 50 = 0 then 'open' else 'done' end,
        now() - g * interval '1 day', jsonb_build_object('a', g) from generate_series(1, 200) g;
      create index by_kind on t (kind); create index by_name on t (name); create index by_time on t (at);
      create index by_a on t ((data ->> 'a')); create index open on t (id) where state = 'open';
      create index large on t (id) where size > 195
      """, "analyze t", "table t",
    ])
  }

  /// Returns the results, and how many plans were made for them.
  private func run(_ statements: [String]) -> (results: [[String]], plans: Int) {
    let before = node.engine.planCacheStatistics.misses
    let results = node.run(statements)
    return (results, node.engine.planCacheStatistics.misses - before)
  }

  /// Each case has a condition, an index, values for which that index is best, and values for which it is not.
  @Test(arguments: [
    ["kind = $1", "by_kind", "5", "0"], ["kind = any($1)", "by_kind", "'{5,6}'", "'{5,0}'"],
    ["name like $1", "by_name", "'n17%'", "'%17'"], ["name like $1 || '%'", "by_name", "'n17'", "'n'"],
    ["at > now() - $1::interval", "by_time", "'60 hours'", "'1 year'"],
    ["($1::text is null or name = $1)", "by_name", "'n7'", "null"],
    ["name = coalesce($1, name)", "by_name", "'n7'", "null"],
    ["case when $1 then kind = 5 else true end", "by_kind", "true", "null"],
    ["state = $1", "open", "'open'", "'done'"], ["size > $1", "large", "197", "194"],
    ["data ->> $1 = '7'", "by_a", "'a'", "'b'"],
  ])
  func eachValueGetsItsPlanOnce(test: [String]) {
    let values = [test[2], test[3], test[2], test[3]]
    let query = "select sum(size) from t where " + test[0]
    let (results, plans) = run(
      ["prepare p as " + query] + values.flatMap { ["explain execute p(\($0))", "execute p(\($0))"] })
    #expect(plans == 2)
    for (number, value) in values.enumerated() {
      let plan = results[1 + 2 * number].joined(separator: "\n")
      #expect(plan.contains("using \(test[1]) ") == (value == test[2]), "\(plan)")
      #expect(results[2 + 2 * number] == node.run(query.replacing("$1", with: value)))
    }
  }

  @Test(arguments: [
    "kind = #", "name like 'n1' || # || '%'", "(#::int is null or id = #)", "id = # and state = #::text",
  ])
  func similarValuesShareAPlan(condition: String) {
    let query = "select size from t where " + condition
    #expect(
      run(["prepare p(int) as " + query.replacing("#", with: "$1")] + (1...9).map { "execute p(\($0))" }).plans == 1)
    #expect(run((1...9).map { query.replacing("#", with: String($0)) }).plans == 1)
  }

  @Test(arguments: [("force_generic_plan", 1), ("auto", 2), ("force_custom_plan", 3)])
  func theModeDecidesWhichValuesAreSimilar(mode: String, plans: Int) {
    let start = "set plan_cache_mode = \(mode); prepare p as select size from t where at > now() - $1::interval"
    #expect(run([start] + [2, 3, 200].map { "execute p('\($0) days')" }).plans == plans)
  }

  @Test func sessionsFindThePlanForTheirValues() {
    let before = node.engine.planCacheStatistics.misses
    for (state, count) in [("open", "4"), ("done", "196"), ("open", "4"), ("done", "196")] {
      let response = node.texts(
        .parse("select count(*) from t where state = $1 and size > 0"), .bind([Array(state.utf8)]), .execute(), .sync)
      #expect(response == [["1", "2", count, "SELECT 1"]])
    }
    #expect(node.engine.planCacheStatistics.misses - before == 2)
  }

  @Test func aRoutineHasAPlanForEachKindOfValue() {
    node.run(
      """
      create function f(s text) returns bigint language plpgsql as
        'declare n bigint; begin select count(*) into n from t where state = s; return n; end'
      """)
    let (results, plans) = run(["select f('open'), f('done'), f('open'), f('done')"])
    #expect(results == [["4|196|4|196"]])
    #expect(plans == 3)
  }

  @Test func dynamicStatementsShareAPlan() {
    let loop =
      "for i in 1..9 loop execute 'select size + $1 from t where id = ' || i into n using i; assert n = 2 * i; end loop"
    let (results, plans) = run(["do $$ declare n int; begin \(loop); end $$"])
    #expect(results == [["DO"]])
    #expect(plans == 1)
  }

  @Test(arguments: ["/* # */ select 1 /*#*/ + 2 -- #", "/* # */; /*#*/ select 1 + 2; /* # */ --#"])
  func commentsDoNotMatter(text: String) {
    let (results, plans) = run(["a long comment's text", "", "/* b */"].map { text.replacing("#", with: $0) })
    #expect(results == [["3"], ["3"], ["3"]])
    #expect(plans == 1)
  }
}
