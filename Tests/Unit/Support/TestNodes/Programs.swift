import Foundation

/// Installs a script as an executable, using a separate process. If this process wrote the file, a child of another
/// test could inherit the open descriptor, and executing the file would fail with ETXTBSY.
package func makeProgram(_ text: String, at path: String) throws {
  struct InstallError: Error {}
  let source = path + ".text"
  try text.write(toFile: source, atomically: false, encoding: .utf8)
  defer { unlink(source) }
  guard let copy = popen("exec install -m 700 '\(source)' '\(path)'", "r"), pclose(copy) == 0 else {
    throw InstallError()
  }
}
