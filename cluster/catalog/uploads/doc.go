// Package uploads has the catalog's rules for the sessions of gateways, which make retries safe, and for content that
// arrives in several commands. It also has multipart uploads, and the S3 buckets that own some of them.
// Read first: session.go, upload.go, multipart.go.
//
// An Upload is one large write. It belongs to a gateway's session, and ends with that. A multipart upload belongs to a
// client, which sends its parts in separate requests. The version of its row is its id.
//
// An extent refers to one record in a volume. A row has few extents inline; more are in a manifest, which is stored in
// chunks and has the log index of its first command as its id. An assembly copies the extents of the chosen parts into
// the manifest of the future file, in several commands if the work budget of one is too small.
//
// A session numbers the commands of one gateway by their sequence. Its low water is the sequence up to which the
// gateway has all results. Xet is the protocol with which Hugging Face clients push files in chunks.
package uploads
