// Package cas serves the upload requests of Xet's content-addressed storage (CAS) protocol, with which Hugging Face
// clients push large files (docs/decisions/0079-xet-uploads.md). Package internal/data/xet stores the content as
// ordinary files. Neither package decides access: the hub has authorized each request before it gets here.
//
// A client cuts its files into *chunks* of about 64 KiB. One push is one *Xet session*, with a new URL and a
// private place for its unfinished content. It has three kinds of request:
//
//  1. The client asks whether the server has a chunk, in order to skip content that is already stored.
//  2. It sends the remaining chunks in *xorbs*: bundles of up to 64 MiB, each named by a hash.
//  3. It sends a *shard*, which states each file's SHA-256 and its ranges of chunks in those xorbs.
//
// The first and the last may read large stored files. Their responses send heartbeats meanwhile, where the protocol
// allows that.
//
// Read first: serve.go.
package cas
