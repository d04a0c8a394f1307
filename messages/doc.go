// Package messages declares the rows of the catalog (rows.proto), the commands of the log (commands.proto), the
// messages of each actor (in the file of its name), and the paths of the actors (paths.go).
//
// Messages are never changed after sending. Commands are imperative, events past
// tense, replies <Command>Reply. decode.go has the only protobuf decoder, with its limits for each source of bytes.
// Read first: commands.proto.
package messages
