// Encoding: the binary and text encodings that all other targets share. It imports none of them.
//
// `ByteWriter` and `ByteReader` are the cursors of all disk and wire formats, and `stableHash` is their hash.
//
// This target has the only JSON scanner (`JSON/`), the only CSV tokenizer (`CSV/`), the only calendar arithmetic, and
// the only coders for base64, hexadecimal digits and percent-encoding. It knows nothing about tables or requests.
// `Documents/` navigates the binary form of SQL's `jsonb`, which both SQL and the shards read.
// Decoders never trap on their input. `CombiningMarks` bounds the time that Unicode libraries spend on a client's text.
//
// `JSONScanner` and the `append…` functions work on bytes without allocating, and are used for rows. `JSONValue`,
// `JSONPart` and `JSONObjectWriter` are built on them, for small documents. Foundation's Codable support is used only
// outside the server, where Swift types are mapped to JSON.

/// The maximum nesting depth of arrays and objects in any JSON text.
package let jsonDepthMax = 128
