package servers

import (
	"os/exec"
	"testing"
)

// FindPython returns a Python with drivers for all databases, or a *MissingError.
func FindPython() (string, error) {
	for _, program := range []string{"/usr/bin/python3", "python3"} { // Debian's packages are for the first
		// PyMySQL needs cryptography to log in to MySQL.
		if exec.Command(program, "-c", "import cryptography, psycopg, pymysql, sqlite3").Run() == nil {
			return program, nil
		}
	}
	return "", &MissingError{
		Kind: "Python", What: "no python3 with the modules psycopg, pymysql and cryptography",
		Package: "python3-psycopg python3-pymysql python3-cryptography",
	}
}

// Python is FindPython for a test.
func Python(t testing.TB) string {
	t.Helper()
	program, err := FindPython()
	need(t, err)
	return program
}
