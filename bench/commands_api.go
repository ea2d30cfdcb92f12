package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/wait"
)

const apiLimit = 5 * time.Minute

// client calls the API of a server on loopback.
type client struct{ url, token string }

// served measures a server from its start until it has answered some requests.
func served(ask func(context.Context, client) error) func(context.Context, *trial) (measure, error) {
	return func(ctx context.Context, t *trial) (measure, error) {
		ctx, cancel := context.WithTimeout(ctx, apiLimit)
		defer cancel()
		start := func(words ...string) *exec.Cmd {
			argv := t.pxrun(words...)[0]
			return exec.CommandContext(ctx, argv[0], argv[1:]...)
		}
		token, err := start("serve", "token", "create", "bench", "--role", "administer").Output()
		if err != nil {
			return measure{}, fmt.Errorf("create a token: %w", err)
		}
		free, err := (&net.ListenConfig{}).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return measure{}, err
		}
		address := free.Addr().String()
		server := start(strings.Fields("serve --no-link --no-schedules --listen " + address + inLab)...)
		if err := errors.Join(free.Close(), server.Start()); err != nil {
			return measure{}, err
		}
		err = ask(ctx, client{"http://" + address + "/api/v1", strings.TrimSpace(string(token))})
		err = errors.Join(err, server.Process.Signal(os.Interrupt), server.Wait())
		state := server.ProcessState
		return measure{cpu: state.UserTime() + state.SystemTime(), memory: maxRSS(state)}, err
	}
}

// call sends a POST request if it has a body, and otherwise a GET request.
func (c client) call(ctx context.Context, path, body string, answer any) error {
	method := http.MethodGet
	if body != "" {
		method = http.MethodPost
	}
	request, err := http.NewRequestWithContext(ctx, method, c.url+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	request.Header.Set("Authorization", "Bearer "+c.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { _ = response.Body.Close() }() // it has been read
	text, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusBadRequest {
		return errors.Join(err, fmt.Errorf("%s: %s: %s", path, response.Status, text))
	}
	return json.Unmarshal(text, answer)
}

// readCluster waits until the server has read the cluster, and then gets it ten times, as a page that stays open would.
func readCluster(ctx context.Context, c client) error {
	var cluster struct{ Guests []struct{} }
	for complete := 0; complete < 10; {
		err := c.call(ctx, "/sites/site/clusters/large", "", &cluster)
		if len(cluster.Guests) > 0 {
			complete++
		} else if ended := wait.Sleep(ctx, time.Second); ended != nil {
			return errors.Join(err, ended)
		}
	}
	return nil
}

func planUpgrade(ctx context.Context, c client) error {
	var plan struct{ ID, State, Error string }
	err := readCluster(ctx, c)
	if err == nil {
		err = c.call(ctx, "/plans", `{"site": "site", "runbook": "rolling_upgrade", "arguments": ["containers=restart_container"]}`, &plan)
	}
	for err == nil && (plan.State == "queued" || plan.State == "planning") {
		err = c.call(ctx, "/plans/"+plan.ID+"?wait=25", "", &plan)
	}
	if plan.Error != "" {
		return errors.New(plan.Error)
	}
	return err
}
