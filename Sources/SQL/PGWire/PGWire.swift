// PGWire: version 3.0 of PostgreSQL's frontend/backend protocol (PostgreSQL's manual, chapter 55).
//
// - `Handshake` reads the startup message and the password. It performs no I/O, and runs on the node's thread, so that a client
//   costs no session until it is authenticated.
// - `Backend` serves the connection from then on. It runs on the session's fiber, and blocks in `WireStream`.
// - `MessageReader` and `MessageWriter` encode the messages.
//
// The request for TLS is handled by Transport, and credentials are checked by Server.
