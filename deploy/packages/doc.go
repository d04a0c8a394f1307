// Command packages turns built programs into a .deb, an .rpm, an archive and a container image, and pushes the
// images to a registry. It needs no packaging tools and no container engine. The same input gives the same bytes.
//
// Run it with 'make packages', 'make image-push' and 'make packages-test'. It is a separate module, so that Tiercel
// does not depend on its libraries. Read release.go first.
package main
