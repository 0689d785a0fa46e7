package main

import (
	"encoding/json"
	"net/http"
	"runtime"
	"runtime/pprof"
	"strings"
)

// adminPages show the inside of a process, in JSON. The reader reports a failed write.
func adminPages(health func() error) http.Handler {
	pages := http.NewServeMux()
	pages.HandleFunc("/memory", serveMemory)
	pages.HandleFunc("/problems", func(w http.ResponseWriter, _ *http.Request) {
		problems := ""
		if err := health(); err != nil {
			problems = err.Error()
		}
		_ = json.NewEncoder(w).Encode(problems)
	})
	pages.HandleFunc("/stacks", func(w http.ResponseWriter, _ *http.Request) {
		var stacks strings.Builder
		_ = pprof.Lookup("goroutine").WriteTo(&stacks, 1) // a Builder never fails
		_ = json.NewEncoder(w).Encode(stacks.String())
	})
	return pages
}

// memory is the memory use of a process.
type memory struct {
	Live       uint64 // bytes of the heap after a collection
	Peak       uint64 // bytes that Go has taken from the system; it never falls
	Goroutines int
}

func serveMemory(w http.ResponseWriter, _ *http.Request) {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	_ = json.NewEncoder(w).Encode(memory{m.HeapAlloc, m.Sys, runtime.NumGoroutine()}) // the reader reports a failure
}
