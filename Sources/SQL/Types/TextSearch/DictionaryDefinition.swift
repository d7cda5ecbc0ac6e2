/// The definition of a text search dictionary. It is stored in the catalog as JSON, so renaming a property changes the format.
package struct DictionaryDefinition: Codable, Equatable, Sendable {
  package enum Template: String, Codable, CaseIterable, Sendable { case simple, snowball, unaccent }

  package struct Option: Codable, Equatable, Sendable {
    package let name: String
    package let value: String

    package init(_ name: String, _ value: String) {
      self.name = name
      self.value = value
    }
  }

  package let template: Template
  package var options: [Option]

  package init(_ template: Template, _ options: [Option] = []) {
    self.template = template
    self.options = options
  }
}
