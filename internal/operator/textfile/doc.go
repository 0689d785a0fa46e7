// Package textfile reads text files as people's programs save them: with a
// byte-order mark, or in UTF-16, as Notepad and PowerShell do. It can't read a
// legacy code page such as Windows-1252. Then its error names the line and
// column, and says what to do.
//
// It doesn't change line endings: encoding/json and bufio.ScanLines accept both
// kinds.
package textfile
