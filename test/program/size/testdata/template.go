package main

import (
	"io"
	"text/template"
)

func init() { _ = template.New("").Execute(io.Discard, nil) }
