// Package localnode lets the command line use a secured node of the same machine without any settings.
//
// At each start the node writes its URL, the path of its CA and a new admin token into its data directory. The user who
// can read that file can also read the node's private key, so the token adds no power.
package localnode
