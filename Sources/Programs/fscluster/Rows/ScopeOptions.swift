import ArgumentParser
import FSSchema
import FileStoreClient

/// The database and the schema in which a command finds its table. The name of a table of the row API can contain dots, so it is
/// never read as a qualified one.
struct ScopeOptions: ParsableArguments {
  @Option(help: ArgumentHelp("The table's database (default: filestore).", valueName: "name")) var database: String?
  @Option(help: ArgumentHelp("The table's schema in SQL (default: public).", valueName: "name")) var inSchema: String?

  func applied(to configuration: ClientConfiguration) -> ClientConfiguration {
    var scoped = configuration
    if let database { scoped.headers.append(Header("fs-database", URLText.encoded(database))) }
    if let inSchema { scoped.headers.append(Header("fs-schema", URLText.encoded(inSchema))) }
    return scoped
  }
}
