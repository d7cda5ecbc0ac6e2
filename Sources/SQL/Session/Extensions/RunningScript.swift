import FSSQLCatalog
import FSSQLTypes

/// The state of an extension while one of its scripts runs.
///
/// Meanwhile the extension's descriptor lists no members, so the script can drop them like other objects.
package final class RunningScript {
  package let extensionOID: OID
  private let name: String
  /// Its members include each object that the script has created, also if that has been dropped or rolled back since.
  package var contents: ExtensionContents

  package init(of installed: AddOnDescriptor, contents: ExtensionContents) {
    extensionOID = installed.oid
    name = installed.name
    self.contents = contents
  }

  /// Called before an object's row of the catalog is written.
  func noteWrite(of oid: OID, in catalog: StoredCatalog) {
    guard !oid.isTemporary, !catalog.hasObject(oid), !contents.members.contains(oid) else { return }
    contents.members.append(oid)
  }

  /// Precedes OR REPLACE or IF NOT EXISTS for an object that exists. Another role may have created it in advance, and could then
  /// change what the extension's users run. Throws 55000.
  package func checkIsMember(_ oid: OID, _ description: String) throws {
    guard !oid.isTemporary, !contents.members.contains(oid) else { return }
    throw SQLError(
      .objectNotInPrerequisiteState, "\(description) is not a member of extension \"\(name)\"",
      detail: "The script of an extension can replace or keep only the extension's own objects.",
      hint: "Drop or rename the object, or install the extension in another schema.")
  }
}
