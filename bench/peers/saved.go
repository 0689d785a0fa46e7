package main

import (
	"encoding/json"
	"fmt"
	"os"
	"slices"
)

// readSaved joins the reports that runs with --json printed, and keeps the lines of the
// chosen contestants.
func readSaved(files []string, chosen []contestant) (*raceReport, error) {
	all := &raceReport{}
	for i, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		var r raceReport
		if err := json.Unmarshal(text, &r); err != nil {
			return nil, fmt.Errorf("%s is not the output of peers --json: %w", file, err)
		}
		if len(r.Lines) == 0 {
			return nil, fmt.Errorf("%s has no rates: save the output of peers --json, without --kills", file)
		}
		if i == 0 {
			all.Server, all.Versions, all.Durable, all.Rounds = r.Server, r.Versions, r.Durable, r.Rounds
		}
		all.Durable, all.Rounds = all.Durable && r.Durable, min(all.Rounds, r.Rounds)
		for _, l := range r.Lines {
			if slices.ContainsFunc(all.Lines, l.measuresTheSame) {
				return nil, fmt.Errorf("%s repeats %s (%s; %s): leave one of the files out", file, l.Name, l.task(), l.distance())
			}
			if slices.ContainsFunc(chosen, func(c contestant) bool { return c.name == l.Name }) {
				all.Lines = append(all.Lines, l)
			}
		}
	}
	return all, nil
}

func (l line) measuresTheSame(other line) bool {
	return l.Name == other.Name && l.Workload == other.Workload && l.Latency == other.Latency && l.Clients == other.Clients
}
