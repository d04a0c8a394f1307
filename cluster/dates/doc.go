// Package dates has the rules for the date of a name: a path, or a ref such as a tag (decision 121). The date is what
// Last-Modified shows, and what conditions such as If-Modified-Since compare. It rises whenever the name gets other
// content, even within one second or while the master's clock is behind.
//
// The catalog assigns dates with Next, and remembers those of deleted paths in a Bucket. Protocols read a date with Of,
// and use only Shown, UnchangedSince and Matches. Read first: dates.go.
//
// It imports messages.
package dates
