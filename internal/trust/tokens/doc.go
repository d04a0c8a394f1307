// Package tokens is the file of bearer tokens: YAML, read strictly, with a hash in place
// of each secret.
//
//	tokens:
//	  - name: trainer            # goes into logs and the audit log
//	    role: read-write         # read-only, read-write, admin or link
//	    tenant: acme             # or: cluster: true
//	    expires: 2027-01-01T00:00:00Z   # or a day, or left out
//	    sha256: 9f86d081…        # of the secret; made by 'tiercel security token-file create'
//
// A file is loaded completely or not at all, and all its problems are reported together. A world-writable file is
// rejected. If a reload fails, the old tokens stay in use until the node's lease on the file ends.
//
// A credential that a node has seen leave its token file or its root key stays revoked on that node, even if an older
// file returns (history.go).
//
// Read first: file.go, edit.go (changes by 'tiercel security token-file'), live.go. cluster/access defines tokens.
package tokens
