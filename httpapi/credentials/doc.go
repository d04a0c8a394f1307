// Package credentials serves the routes that manage principals, tokens and S3 keys. It reads requests and writes
// responses; access.Delegator decides what an admin may change, and access.SelfService what everybody may.
//
// A principal is a named holder of rights, bound to a tenant or, with the tenant "", to the cluster. A credential is a
// token or an S3 key of a principal. Both are rows of the replicated access table. A node's token file can have further
// credentials, which are listed here but cannot be changed. A personal credential is one that a caller has created for
// itself. To adopt a key is to store a key pair that the caller supplies.
//
// A person is a creator of credentials, as "created_by" shows them. A credential goes back to everybody in the chain of
// its creators. A restore or a recovery suspends credentials, because it may have lost their revocation.
//
// A secret appears only in the response that creates it.
//
// Read first: view.go, credentials.go.
package credentials
