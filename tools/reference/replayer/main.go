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
	requests := gob.NewDecoder(os.Stdin)
	responses := gob.NewEncoder(os.Stdout)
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
