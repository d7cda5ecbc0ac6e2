import FSCLinux

/// Returns the CRC-32C of `bytes`, continuing from the checksum of the preceding bytes. Uses the CPU instruction if
/// available.
@inlinable package func crc32c(_ bytes: UnsafeRawBufferPointer, after previous: UInt32 = 0) -> UInt32 {
  fs_crc32c(previous, bytes.baseAddress, bytes.count)
}

package func crc32c(_ bytes: [UInt8], after previous: UInt32 = 0) -> UInt32 {
  bytes.withUnsafeBytes { crc32c($0, after: previous) }
}
