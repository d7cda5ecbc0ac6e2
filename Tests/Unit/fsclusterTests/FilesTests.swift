import FSAdmin
import Foundation
import Testing

@Suite struct FilesTests {
  private func withDirectory(_ body: (String) throws -> Void) throws {
    let path = FileManager.default.temporaryDirectory.resolvingSymlinksInPath().path + "/files-\(UUID())"
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: false)
    defer { try? FileManager.default.removeItem(atPath: path) }
    try body(path)
  }

  @Test func aReplacedFileIsReadToItsEnd() throws {
    try withDirectory { directory in
      let text = String(repeating: "é", count: 5000)
      try Files.replace(directory + "/file", with: "old")
      try Files.replace(directory + "/file", with: text)
      let descriptor = open(directory + "/file", O_RDONLY | O_CLOEXEC)
      defer { close(descriptor) }
      #expect(Files.readToEnd(descriptor) == Array(text.utf8))
    }
  }

  @Test func aFailedWriteGivesTheReason() {
    let error = #expect(throws: CommandError.self) { try Files.replace("/nonexistent/file", with: "") }
    #expect(
      error?.message == "cannot write /nonexistent/file: The operation could not be completed. The file doesn’t exist.")
  }

  @Test func linksAreResolved() throws {
    try withDirectory { directory in
      try Files.replace(directory + "/file", with: "")
      for (link, target) in ["link": "/file", "folder": "", "dangling": "/none", "loop": "/loop"] {
        try FileManager.default.createSymbolicLink(
          atPath: "\(directory)/\(link)", withDestinationPath: directory + target)
      }
      // A relative target belongs to the directory of its link, not to the working directory.
      try FileManager.default.createSymbolicLink(atPath: "\(directory)/relative", withDestinationPath: "file")
      let expected = ["link": "file", "relative": "file", "new": "new", "dangling": "dangling", "loop": "loop"]
      for (name, resolved) in expected {
        #expect(Files.resolvingLink("\(directory)/\(name)") == "\(directory)/\(resolved)")
      }
    }
  }
}
