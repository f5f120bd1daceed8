package cluster_test

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A load balancer sends orders to a worker for as long as it listens. The worker must serve all that it accepts, even one whose
// body arrives after it has stopped listening.
func TestTheExampleWorkersAnswerUntilTheyExit(t *testing.T) {
	t.Run("orders", func(t *testing.T) {
		program, home := harness.Compile(t, contents(t, "examples/orders/main.go")), t.TempDir()
		harness.StartDevOf(t, home)
		worker := harness.StartOfUser(t, home, program)
		address := strings.Split(worker.Awaits("curl")[3], "/")[2]
		own := awaitOrder(t, address, "")
		harness.StartOfUser(t, home, program)
		checkStop(t, worker, address, own.by)
	})
	t.Run("coordinator", func(t *testing.T) {
		program, home := harness.Compile(t, contents(t, "examples/coordinator/main.go")), t.TempDir()
		address := harness.StartDevOf(t, home).Cluster.FreeAddress()
		ledger := harness.StartOfUser(t, home, program, "-ledger", "127.0.0.1:0", "ledger").Awaits("listening on")[2]
		worker := harness.StartOfUser(t, home, program, "-ledger", ledger, "-listen", address, "worker")
		own := awaitOrder(t, address, "")
		harness.StartOfUser(t, home, program, "-ledger", ledger, "worker")
		checkStop(t, worker, address, own.by)
	})
}

// servedOrder names a customer, and the worker that has answered.
type servedOrder struct{ customer, by string }

// errNotServed means that a worker has answered with an error.
var errNotServed = errors.New("the order was not served")

func sendOrder(address, customer string) (servedOrder, error) {
	web := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := web.Post("http://"+address+"/"+customer, "", nil)
	if err != nil {
		return servedOrder{}, err
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	if answer.StatusCode != http.StatusOK {
		err = fmt.Errorf("%w: %s: %s", errNotServed, answer.Status, text)
	}
	return servedOrder{customer, string(text[strings.LastIndex(string(text), " ")+1:])}, err
}

// awaitOrder returns an order that another worker than notBy has served.
func awaitOrder(t *testing.T, address, notBy string) (order servedOrder) {
	t.Helper()
	customer := 0
	harness.Await(t, 20*time.Second, "a served order", func() (err error) {
		customer++
		if order, err = sendOrder(address, fmt.Sprint(customer)); err == nil && order.by == notBy {
			return errors.New("the first worker serves all")
		}
		return err
	})
	return order
}

func checkStop(t *testing.T, worker *harness.UserProgram, address, name string) {
	forwarded := awaitOrder(t, address, name).customer
	slow, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = slow.Close() }()
	answers := bufio.NewReader(slow)
	exchange := func(text string, want int) {
		t.Helper()
		fmt.Fprint(slow, text)
		answer, err := http.ReadResponse(answers, nil)
		if err != nil {
			t.Fatalf("the slow order gets no answer: %v", err)
		}
		if answer.Body.Close(); answer.StatusCode != want {
			t.Fatalf("the slow order gets %s, want %d", answer.Status, want)
		}
	}
	exchange("POST /"+forwarded+" HTTP/1.1\r\nHost: shop\r\nContent-Length: 1\r\nExpect: 100-continue\r\n\r\n", http.StatusContinue)

	worker.Signal(syscall.SIGTERM)
	harness.Await(t, 30*time.Second, "the worker closing its port", func() error {
		switch _, err := sendOrder(address, forwarded); {
		case errors.Is(err, errNotServed):
			t.Fatal(err)
		case errors.Is(err, syscall.ECONNREFUSED):
			return nil
		}
		return errors.New("it still listens")
	})
	exchange("x", http.StatusOK)
	if code, err := worker.AwaitExit(10 * time.Second); code != 0 || err != nil {
		t.Errorf("the worker exits with %d: %v", code, err)
	}
}
