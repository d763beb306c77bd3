package main

import (
	"context"
	"time"
)

const (
	// requestTimeout limits a request of the workload. A timeout is an unknown outcome, never a violation.
	requestTimeout = 3 * time.Second
	// adminTimeout limits one attempt of an operation that the test retries.
	adminTimeout = 5 * time.Second
	// scanTimeout limits one attempt of an operation that reads the whole database.
	scanTimeout = time.Minute
	// hangTimeout limits the wait for something that must happen. It detects hangs and does not measure speed.
	hangTimeout = 3 * time.Minute

	retryInterval = 200 * time.Millisecond
)

// retry calls attempt until it succeeds or the limit has passed, and returns the last error.
func retry(limit time.Duration, attempt func() error) error {
	for deadline := time.Now().Add(limit); ; time.Sleep(retryInterval) {
		if err := attempt(); err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

// eventually retries a request until it succeeds or hangTimeout has passed.
func eventually(attempt func(context.Context) error) error {
	return eventuallyWithin(adminTimeout, attempt)
}

func eventuallyWithin(attemptTimeout time.Duration, attempt func(context.Context) error) error {
	return retry(hangTimeout, func() error {
		ctx, cancel := context.WithTimeout(context.Background(), attemptTimeout)
		defer cancel()
		return attempt(ctx)
	})
}

// sleep returns false if the context ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(d):
		return true
	}
}
