import FSSQLFunctions
import FSSQLPlanner
import FSSQLTypes
import Testing

@Suite struct PatternTraitTests {
  @Test func everyFunctionOfRegularExpressionsHasTheTrait() {
    for table in [FunctionTable.standard, FunctionTable.citext] {
      let lacking = table.all { $0.name.hasPrefix("regexp_") && !$0.traits.contains(.matchesPattern) }
      #expect(lacking.map { $0.name } == [])
    }
    let caseless = FunctionTable.citext.all { $0.traits.contains(.matchesPattern) && !$0.name.hasPrefix("regexp_") }
    #expect(caseless.map { $0.name } == ["replace", "split_part"])
  }

  @Test(arguments: [
    "~", "!~*", "@?", "@@", "substring", "regexp_split_to_table", "textregexeq", "nameicregexne", "bpcharregexeq",
    "jsonb_path_query_tz", "jsonb_path_match_opr",
  ])
  func theSearchKnowsEachNameOfAMatch(name: String) { #expect(PatternSearch.matchingNames.contains(name)) }

  @Test(arguments: ["~~", "textlike", "int4not", "ts_match_vq", "replace", "similar_to_escape"])
  func relatedFunctionsMatchNoRegularExpression(name: String) { #expect(!PatternSearch.matchingNames.contains(name)) }
}
