package validators

import (
	"bytes"
	"os"
)

// captureStdout redirects standard output into a buffer until stop is called. The watch validator prints the events that it
// missed there, and they belong to the verdict: a test that expects a failure should print nothing.
func captureStdout(buffer *bytes.Buffer) (stop func()) {
	reader, writer, err := os.Pipe()
	if err != nil {
		// The text then appears on the real standard output.
		return func() {}
	}
	original, copied := os.Stdout, make(chan struct{})
	os.Stdout = writer
	go func() {
		defer close(copied)
		defer reader.Close()
		// A read from the pipe fails only at its end.
		_, _ = buffer.ReadFrom(reader)
	}()
	return func() {
		os.Stdout = original
		writer.Close()
		<-copied
	}
}
