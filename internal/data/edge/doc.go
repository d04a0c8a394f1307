// Package edge is the blocking interface of a node for code that is not an actor: HTTP handlers, the benchmark and
// embedding programs. It reads the bodies of writes in bounded pieces and sends them to the gateway actor, which stores
// and commits them. It also reads verified content from volumes. Its functions may block and start goroutines, so no
// actor may import it.
//
// Two limits protect the node from its clients:
//
//   - The credit (credit.go) bounds the memory of all bodies together, whatever lengths clients declare. A body is held
//     in buffers, whose sizes come in a few classes from 8 KiB to 8 MiB. Each buffer counts against the share of an
//     owner, which is a tenant or one of its principals. Parts of the credit are reserved for small requests.
//   - The backlog (package backlog) lets large bodies be read only as fast as the node stores them. Such a body waits
//     for its turn before each part.
//
// An extent is the address of one record in a volume. The body of a record is its bytes as stored, and its content is
// those bytes after decryption and decompression. The members of a volume are the disks with its replicas or fragments.
// A reply is unchecked if this node's catalog has answered without a master, so it may be out of date.
//
// Sizes pass through Client.weigh before they are compared with a limit. It changes nothing in production. A simulation
// uses it to make small files take the path of large ones.
//
// Start reading at client.go, then put.go and put_parts.go (a write), and credit.go.
package edge
