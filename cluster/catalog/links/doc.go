// Package links has the catalog's rules for links between clusters. It stamps and queues local changes, and applies
// those of the other cluster. Read first: feed.go, receive.go.
//
// Terms (see also "Links" in docs/design.md, and the rows in messages/links.proto):
//
// A stamp orders the changes of a path; the greater one wins in both clusters. A path is pending while the other
// cluster may lack its state, and is then in one queue. The driver reads the queues, offers their entries to the other
// cluster, which answers each with a verdict, and acks those that were sent. A walk compares all paths.
//
// The state of a path is present if it has a file or a release. It is lost if its content is unreadable here, and
// evicted if a lifecycle rule has freed it in this cluster only. A stamp knows another if its change was made with
// knowledge of that one; otherwise the two are concurrent. The origin of a stamp is one cluster under one master. A
// verdict other than LINK_DONE means that the entry is not applied yet: it needs its content, or must wait.
//
// A record is the row of a release under its name, not a record of a volume. An activation makes the plain files of a
// directory equal to a release, in passes that may take many log entries. Its kind is LINKED for a client's request,
// RECEIVED for an offer, and FOUND for a release that a walk has found. The floor of a directory is the stamp of its
// newest activation, and acts as a tombstone for all its paths without a file. A published stamp is that of an
// activation: such a file travels with its release. The loser of a conflict is kept under /lost+found.
package links
