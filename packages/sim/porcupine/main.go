// Checks histories of single keys for linearizability with porcupine. `npm run linearizability` builds and runs it.
//
//	check [-strict] [-timeout 60s] FILE
//
// FILE has a line of JSON for each key. The output has a line for each key too: its name, and Ok, Illegal or Unknown (the
// search timed out). Porcupine's visualization of a key that is not Ok is written next to FILE, as KEY.html.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/anishathalye/porcupine"
)

func main() {
	isStrict := flag.Bool("strict", false, "make no exceptions for plain reads")
	timeout := flag.Duration("timeout", time.Minute, "the limit of the search for one key")
	flag.Parse()
	file, err := os.Open(flag.Arg(0))
	must(err)
	for decoder := json.NewDecoder(file); decoder.More(); {
		var history struct {
			Key      string
			Requests []request
		}
		must(decoder.Decode(&history))
		operations := operationsOf(history.Requests)
		if !*isStrict {
			operations = relax(operations)
		}
		verdict, info := porcupine.CheckOperationsVerbose(model, operations, *timeout)
		if verdict != porcupine.Ok {
			must(porcupine.VisualizePath(model, info, filepath.Join(filepath.Dir(file.Name()), history.Key+".html")))
		}
		fmt.Println(history.Key, verdict)
	}
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
