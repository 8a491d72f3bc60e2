package bed

import (
	"crypto/tls"
	"io"
	"log"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// serveServices stands in for kube-proxy, for kvstore's HTTP port. All addresses of Services are local.
func (b *Bed) serveServices() {
	listener := Must(net.Listen("tcp", ":8081"))
	for {
		from := Must(listener.Accept())
		go func() {
			defer from.Close()
			addresses := b.endpoints(from.LocalAddr().(*net.TCPAddr).IP.String())
			if len(addresses) == 0 {
				return
			}
			to, err := net.DialTimeout("tcp", net.JoinHostPort(addresses[rand.N(len(addresses))], "8081"), 5*time.Second)
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(to, from)
				to.Close()
			}()
			_, _ = io.Copy(from, to)
		}()
	}
}

func (b *Bed) endpoints(clusterIP string) (addresses []string) {
	var services corev1.ServiceList
	var found discoveryv1.EndpointSliceList
	check(b.Cache.List(ctx, &services))
	for _, service := range services.Items {
		if service.Spec.ClusterIP == clusterIP {
			check(b.Cache.List(ctx, &found, client.InNamespace(service.Namespace), client.MatchingLabels{discoveryv1.LabelServiceName: service.Name}))
		}
	}
	for _, slice := range found.Items {
		for _, endpoint := range slice.Endpoints {
			if *endpoint.Conditions.Ready {
				addresses = append(addresses, endpoint.Addresses...)
			}
		}
	}
	return addresses
}

// lateReader delivers in bursts, so the watches of different kinds also lag behind each other.
type lateReader struct{ io.ReadCloser }

func (r lateReader) Read(buffer []byte) (int, error) {
	defer time.Sleep(rand.N(2 * time.Second))
	return r.ReadCloser.Read(buffer)
}

func (b *Bed) serveLagging() {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: net.JoinHostPort(Gateway, "443")})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	proxy.Transport = &http.Transport{TLSClientConfig: &tls.Config{RootCAs: b.serving.ClientConfig(b.ca.Cert, "").RootCAs}, ForceAttemptHTTP2: true}
	proxy.ModifyResponse = func(response *http.Response) error {
		if response.Request.URL.Query().Has("watch") {
			response.Body = lateReader{response.Body}
		}
		return nil
	}
	server := http.Server{Addr: ":" + LaggingPort, Handler: proxy, ErrorLog: proxy.ErrorLog}
	check(server.ListenAndServeTLS(b.Dir+"/api.crt", b.Dir+"/api.key"))
}
