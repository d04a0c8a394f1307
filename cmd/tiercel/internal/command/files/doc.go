// Package files holds the commands that work with a tenant's files: transfers, listings, versions, locks,
// lifecycle rules and change feeds.
//
// A release is a named, immutable state of a directory. The plain files of a directory are those outside of any
// release; activating a release makes them a copy of it. An address is a path that names a release, such as
// /models/llm@v2. A staging area holds uploaded files until they are published.
//
// Commands pass the error of their request to Result of cli.Call, which returns it before it prints anything. For
// --output json, Result prints its first argument in place of the text.
package files
