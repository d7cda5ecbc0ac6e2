import FSSQLCatalog
import FSSQLSession
import FSSQLTypes

extension RewriteJob.Context {
  /// The parameters that decide what names and literals mean, which groups the new partitions get, and how long expiry waits.
  private static let parameters = ["search_path", ShardBy.limitName, "filestore.expiry_delay"] + Settings.valueFormats

  /// Captures the context of the editor's transaction.
  init(of editor: SchemaEditor) throws {
    var values: [String: String] = [:]
    for name in Self.parameters { values[name] = try editor.session.show(name).value }
    self.init(settings: values, time: editor.transaction.startTime)
  }

  /// Sets the parameters beyond the end of the editor's transaction. `RewriteEditor` applies the `time` while it reads the request.
  func applySettings(to editor: SchemaEditor) throws {
    for name in settings.keys.sorted() { try editor.session.set(name, to: settings[name], isLocal: false) }
  }
}
