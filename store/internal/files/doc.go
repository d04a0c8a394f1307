// Package files holds the code that the packages of the store share: the directories of a data directory, atomic
// replacement of a file, reading through a window, and errors of the file system as coded errors.
package files
