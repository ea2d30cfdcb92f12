// Command inbox prints the notifications of the demonstration. It listens on loopback, and writes its address to the file that is its argument.
package main

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path"
	"time"

	"github.com/google/renameio/v2"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: inbox FILE")
	}
	log.Fatal(serve(os.Args[1]))
}

func serve(file string) error {
	listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	if err := renameio.WriteFile(file, []byte(listener.Addr().String()), 0o600); err != nil {
		return err
	}
	return (&http.Server{Handler: http.HandlerFunc(show), ReadTimeout: time.Minute}).Serve(listener)
}

func show(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(io.LimitReader(r.Body, 1<<20))
	if err != nil {
		w.WriteHeader(http.StatusBadRequest)
		return
	}
	if to := path.Base(r.URL.Path); to != "discard" {
		fmt.Fprintf(os.Stdout, "to %s: %s\n", to, text)
	}
}
