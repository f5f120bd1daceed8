// Command job writes a report once a day, however many hosts start it. Start a cluster with "make run", and run this twice.
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/omnirelay/leadership"
)

func main() {
	ran, err := leadership.OncePer(context.Background(), "reports/daily", 24*time.Hour, func(_ context.Context, t leadership.Token) error {
		fmt.Println("writing the report with fence", t.Fence)
		return nil // an error would let another host try
	})
	if err != nil {
		log.Fatal(err)
	}
	if !ran {
		fmt.Println("today's report is already done")
	}
}
