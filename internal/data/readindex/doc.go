// Package readindex lets the lookups of one request share a read index (decision 123).
//
// A lookup must show every write that was acknowledged before its request arrived. The first lookup of a request
// ensures that with a round trip to the voters. Later ones need no second proof, and the gateway answers them from a
// state that is at least as new as any that it has shown or written before.
//
// That is enough unless the request has learned of a newer write in some other way. So the next lookup takes a new
// index:
//
//   - after any reply of the gateway that is not a confirmed read, such as that to a write, an unchecked reply or a
//     timeout;
//   - after Scope.Expire, which the HTTP framework calls when the request has read from its body or waited for an
//     event;
//   - after MaxAge, so that a request which polls sees the changes of other nodes;
//   - always, unless it is of a kind that may share an index.
//
// The HTTP framework gives each request a Scope, and the edge calls Begin for each message to the gateway. No handler
// takes part. A context without a Scope takes an index for each lookup.
package readindex
