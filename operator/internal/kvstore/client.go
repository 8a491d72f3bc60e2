// Package kvstore has the calls of the HTTP API that the operator needs.
package kvstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	clusterHeader    = "X-Kvstore-Cluster"
	connectTimeout   = 3 * time.Second
	callTimeout      = 15 * time.Second
	responseBytesMax = 4 << 20
)

// Client calls one server.
type Client struct {
	address string
	http    http.Client
}

// New does not connect yet. Close the client after use.
func New(address string, config *tls.Config) *Client {
	return &Client{address, http.Client{Timeout: callTimeout, Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: connectTimeout}).DialContext,
		TLSClientConfig:     config,
		TLSHandshakeTimeout: connectTimeout,
	}}}
}

// Close closes the connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

// Request is a call of the API.
type Request struct {
	Method string
	Path   string // below /api/v1
	Body   map[string]any
	// If set, a server of another cluster refuses the request.
	ClusterID string
}

// Error is a response that reports a failure.
type Error struct {
	Status        int
	Code, Message string
}

func (e *Error) Error() string { return cmp.Or(e.Message, http.StatusText(e.Status)) }

// StatusOf returns the HTTP status of an Error, or else 0.
func StatusOf(err error) int {
	if failure, ok := errors.AsType[*Error](err); ok {
		return failure.Status
	}
	return 0
}

// IsStandby reports whether a cluster has refused a change that only its source can make.
func IsStandby(err error) bool {
	failure, ok := errors.AsType[*Error](err)
	return ok && failure.Code == "standby"
}

// Get reads a document.
func (c *Client) Get(ctx context.Context, path string, result any) error {
	return c.Do(ctx, Request{Method: http.MethodGet, Path: path}, result)
}

// Do sends a request once. It decodes the response into result, unless that is nil.
func (c *Client) Do(ctx context.Context, request Request, result any) error {
	response, body, err := c.exchange(ctx, request)
	if err != nil {
		return err
	}
	if response.StatusCode >= 300 {
		var document struct{ Error Error }
		_ = json.Unmarshal(body, &document) // the status alone is enough
		document.Error.Status = response.StatusCode
		return &document.Error
	}
	if result == nil {
		return nil
	}
	return json.Unmarshal(body, result)
}

func (c *Client) exchange(ctx context.Context, request Request) (*http.Response, []byte, error) {
	var encoded bytes.Buffer
	if request.Body != nil {
		if err := json.NewEncoder(&encoded).Encode(request.Body); err != nil {
			return nil, nil, err
		}
	}
	message, err := http.NewRequestWithContext(ctx, request.Method, "https://"+c.address+"/api/v1"+request.Path, &encoded)
	if err != nil {
		return nil, nil, err
	}
	message.Header.Set("Content-Type", "application/json")
	if request.ClusterID != "" {
		message.Header.Set(clusterHeader, request.ClusterID)
	}
	response, err := c.http.Do(message)
	if err != nil {
		return nil, nil, errors.Unwrap(err) // without the URL
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, responseBytesMax))
	return response, body, err
}
