// Package inputfile reads the files that people give to the program. It limits their size, and
// converts their text to UTF-8.
//
// A byte-order mark says whether a file is in UTF-8 or in UTF-16, as Notepad and PowerShell write
// it. Without a mark the encoding is never guessed.
package inputfile
