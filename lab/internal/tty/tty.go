// Package tty reads the answers to questions of simulated programs.
package tty

import "io"

// ReadLine reads a line byte by byte, so that nothing is taken that a later reader should get. If the input ends before
// the line does, it returns what came and the error.
func ReadLine(in io.Reader) (string, error) {
	var line []byte
	one := make([]byte, 1)
	for {
		n, err := in.Read(one)
		if n == 1 && one[0] == '\n' {
			return string(line), nil
		}
		line = append(line, one[:n]...)
		if err != nil {
			return string(line), err
		}
	}
}
