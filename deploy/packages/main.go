package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"time"
)

func main() {
	r := release{settings: defaultSettings, gzipLevel: 9}
	flag.StringVar(&r.dir, "dir", "", "`DIR` of the packages")
	flag.StringVar(&r.version, "version", "", "`VERSION` as 'git describe' prints it")
	flag.StringVar(&r.maintainer, "maintainer", "", "`NAME <ADDRESS>` of the packages' maintainer")
	flag.StringVar(&r.native, "native", "", "`PROGRAM` that runs on this machine, for the manual and the completions")
	seconds := flag.Int64("time", 0, "time of the commit, in `SECONDS` since 1970")
	target := flag.String("push", "", "build nothing, and push the images in -dir to `REGISTRY/NAME:TAG`")
	flag.Parse()
	r.time = time.Unix(*seconds, 0).UTC()

	var err error
	switch {
	case *target != "":
		err = push(r.dir, *target)
	case r.dir == "" || r.native == "" || r.maintainer == "" || flag.NArg() == 0:
		err = errors.New("give -dir, -version, -maintainer, -native and one program for each platform")
	default:
		err = r.build(flag.Args())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "packages:", err)
		os.Exit(1)
	}
}
