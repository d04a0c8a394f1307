package main

import (
	"encoding/gob"
	"errors"
	"io"
	"log"
	"os"

	"tiercel/tools/reference/replay"
)

func main() {
	requests, responses := gob.NewDecoder(os.Stdin), gob.NewEncoder(os.Stdout)
	for {
		var request replay.Request
		err := requests.Decode(&request)
		if errors.Is(err, io.EOF) {
			return
		}
		if err == nil {
			err = responses.Encode(replay.Run(request))
		}
		if err != nil {
			log.Fatal(err)
		}
	}
}
