package safefile

import "path/filepath"

// Absolute is the absolute form of a path, or the path itself if the working directory is unknown.
func Absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		return abs
	}
	return path
}
