import FSSQLSyntax
import FSSQLTypes

/// The add-ons that every database has in `pg_catalog`. They are not stored, and cannot be changed.
package enum BuiltInAddOns {
  /// The OID of the only parser of text search, which is named `default`.
  package static let parser: OID = 3_722
  private static let simpleDictionary: OID = 3_765

  /// Rows and expressions store the OIDs, which follow this order. An asterisk marks a language with stop words.
  private static let languages = """
    arabic armenian basque catalan danish* dutch* english* finnish* french* german* greek hindi hungarian* indonesian irish
    italian* lithuanian nepali* norwegian* portuguese* romanian russian* serbian spanish* swedish* tamil turkish* yiddish
    """.split(whereSeparator: \.isWhitespace)
  private static let firstStemmer: OID = 13_151
  private static let englishStemmer: OID = 13_163

  package static let all: [AddOnDescriptor] = {
    var plpgsql = named("plpgsql", BuiltInExtension.plpgsql.oid, BuiltInExtension.plpgsql.summary)
    plpgsql.version = BuiltInExtension.plpgsql.defaultVersion
    var simple = named("simple", simpleDictionary, "changes words to lower case")
    simple.dictionary = DictionaryDefinition(.simple)
    var all = [plpgsql, simple, configuration("simple", .simpleConfiguration, words: simpleDictionary)]
    for (number, entry) in languages.enumerated() {
      let language = String(entry.prefix { $0 != "*" })
      var stemmer = named(language + "_stem", firstStemmer + 2 * OID(number), "Snowball stemmer for \(language)")
      stemmer.dictionary = DictionaryDefinition(.snowball, [.init("language", language)])
      if entry.last == "*" { stemmer.dictionary?.options.append(.init("stopwords", language)) }
      all += [stemmer, configuration(language, stemmer.oid + 1, words: stemmer.oid)]
    }
    return all
  }()

  // These are never iterated.
  private static let byOID = Dictionary(grouping: all) { $0.oid }
  private static let byName = Dictionary(grouping: all) { $0.name }

  package static func find(_ oid: OID) -> AddOnDescriptor? { byOID[oid]?.first }
  package static func find(_ kind: AddOnKind, named name: String) -> AddOnDescriptor? {
    kind == .collation ? PredefinedCollations.named(name) : byName[name]?.first { $0.kind == kind }
  }

  /// Throws 42704 unless this is the name of the parser.
  package static func checkParser(_ name: Syntax.Name) throws {
    guard name.name != "default" || name.schema ?? "pg_catalog" != "pg_catalog" else { return }
    throw SQLError(.undefinedObject, "text search parser \"\(name.description)\" does not exist")
  }

  private static func named(_ name: String, _ oid: OID, _ comment: String) -> AddOnDescriptor {
    var addOn = AddOnDescriptor(oid: oid, schema: SchemaDescriptor.system.oid, name: name)
    addOn.comment = comment
    return addOn
  }

  private static func configuration(_ name: String, _ oid: OID, words: OID) -> AddOnDescriptor {
    let asciiWords = [1, 11, 16]
    let otherWords = [2, 10, 17]
    let blanksAndMarkup = [12, 13, 14, 23]
    var configuration = named(name, oid, "\(name) configuration")
    configuration.mappings = (1...AddOnDescriptor.tokenTypeCount).map { (type: Int) -> [OID] in
      if asciiWords.contains(type) { return [name == "russian" || name == "hindi" ? englishStemmer : words] }
      return otherWords.contains(type) ? [words] : blanksAndMarkup.contains(type) ? [] : [simpleDictionary]
    }
    return configuration
  }
}
