package sshx

import (
	"context"
	"encoding/base64"
	"fmt"

	"github.com/skeema/knownhosts"
	"golang.org/x/crypto/ssh"
)

// commandSource takes the place of a file name in the lines that KnownHostsCommand prints.
const commandSource = "KnownHostsCommand"

// knownHostsCommand is a program that prints known_hosts lines. It runs without a shell.
type knownHostsCommand struct {
	words  []string
	tokens tokens
}

// newKnownHostsCommand returns nil if the line names no program.
func newKnownHostsCommand(line directive, t tokens) (*knownHostsCommand, error) {
	if len(line.args) == 0 || isNone(line.args[0]) {
		return nil, nil
	}
	if err := line.mayRun(); err != nil {
		return nil, err
	}
	// The program may itself be a shell, and %H is made of the host's address or name.
	if _, err := t.command(line.rest + " %h %k"); err != nil {
		return nil, fmt.Errorf("%s: %w", line.place, err)
	}
	return &knownHostsCommand{line.args, t}, nil
}

// args expands the arguments for a name "host:port". key is nil before the host has shown one.
func (c *knownHostsCommand) args(name string, key ssh.PublicKey) []string {
	own := map[string]string{"%H": knownhosts.Normalize(name), "%I": "ORDER", "%f": "NONE", "%K": "NONE", "%t": "NONE"}
	if key != nil {
		own["%I"], own["%t"] = "HOSTNAME", key.Type()
		own["%f"], own["%K"] = ssh.FingerprintSHA256(plainKey(key)), base64.StdEncoding.EncodeToString(key.Marshal())
	}
	var args []string
	for _, word := range c.words[1:] {
		args = append(args, pathToken.ReplaceAllStringFunc(word, func(token string) string {
			if value, ok := own[token]; ok {
				return value
			}
			return c.tokens.value(token)
		}))
	}
	return args
}

// askKnownHosts runs KnownHostsCommand for the host's address and name. It may fail for one if it knows the host by the other.
func (h *handshake) askKnownHosts(ctx context.Context, keys *hostKeyCheck, shown ssh.PublicKey) error {
	command := h.ep.keysCommand
	if command == nil {
		return nil
	}
	defer h.pause()()
	var lines []hostLine
	var failure error
	for _, name := range []string{keys.name, keys.otherName} {
		if name == "" {
			continue
		}
		out, err := h.dialer.client.run(ctx, command.words[0], command.args(name, shown)...)
		if err != nil {
			failure = fmt.Errorf("KnownHostsCommand %s: %w", command.words[0], err)
			continue
		}
		lines = append(lines, parseKnownHosts(commandSource, []byte(out))...)
	}
	keys.lookUp(lines)
	if len(lines) == 0 {
		return failure
	}
	return nil
}
