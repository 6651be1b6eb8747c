// Logins logs in with lib/pq as each line of a file says, and prints "in" or the SQLSTATE.
package main

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/lib/pq"
)

func main() {
	lines, _ := os.ReadFile(os.Args[1])
	for line := range strings.Lines(string(lines)) {
		db, err := sql.Open("postgres", line)
		if err == nil {
			_, err = db.Exec("SELECT 1")
			db.Close()
		}
		if refused, ok := errors.AsType[*pq.Error](err); ok {
			fmt.Println(refused.Code)
		} else if err != nil {
			fmt.Println(err)
		} else {
			fmt.Println("in")
		}
	}
}
