package scripts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lua"
)

const apiTimeout = api.ProxyPatience + 2*time.Minute // a storage may have to be mounted first

// quorumCommand fails on a node without quorum, which would answer from stale files.
var quorumCommand = transport.Command{Script: `[ "$(timeout 10 stat -c %a /etc/pve/local)" = 755 ]`}

// API reads a path of the API: from the node that it names, or else from the first one with quorum.
func (c *cluster) API(ctx context.Context, path string, parameters map[string]string) (lua.Value, error) {
	call := api.Get(api.Join("", strings.Split(strings.TrimPrefix(path, "/"), "/")...), url.Values{})
	call.Timeout = apiTimeout
	for name, value := range parameters {
		call.Params.Set(name, value)
	}
	nodes := c.wanted.Nodes
	if node, _, _ := strings.Cut(strings.TrimPrefix(path, "/nodes/"), "/"); slices.Contains(nodes, node) {
		nodes = []string{node}
	}
	var last error
	for _, node := range nodes {
		r, err := runOn(ctx, c.connect, node, quorumCommand)
		if err == nil && r.Exit != 0 {
			err = fmt.Errorf("%s has no quorum", node)
		}
		if err == nil {
			r, err = runOn(ctx, c.connect, node, call.Command())
		}
		if last = err; err == nil {
			return apiResponse(path, call, r)
		}
	}
	return nil, fmt.Errorf("%s: %w", path, last)
}

// responseLimit bounds a response, which takes many times its length once it is decoded.
const responseLimit = 16 << 20

func apiResponse(path string, call api.Call, r transport.Result) (data lua.Value, err error) {
	answer, err := call.Answer(r)
	switch refusal, refused := errors.AsType[*api.Error](err); {
	case refused:
		return nil, fmt.Errorf("%s: exit %d: %s", path, r.Exit, refusal.Message)
	case len(answer) > responseLimit:
		return nil, fmt.Errorf("%s: the response is longer than %d MiB; use request parameters to get less data", path, responseLimit>>20)
	}
	if err := json.Unmarshal(answer, &data); err != nil {
		return nil, fmt.Errorf("%s: invalid response: %w", path, err)
	}
	return data, nil
}

// connector returns the connection to a host.
type connector = func(ctx context.Context, host string) (transport.Conn, error)

func runOn(ctx context.Context, connect connector, host string, c transport.Command) (transport.Result, error) {
	conn, err := connect(ctx, host)
	if err != nil {
		return transport.Result{}, err
	}
	return conn.Run(ctx, c)
}
