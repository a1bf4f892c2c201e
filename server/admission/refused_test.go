package admission_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/types/known/emptypb"
)

// Controller.Tap relies on gRPC to end the context of a call that it refuses. Older versions
// kept the context until its deadline, so callers without a key could fill the memory.
func TestRefusedCallIsReleased(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refused := make(chan context.Context, 1)
		server := grpc.NewServer(grpc.InTapHandle(func(ctx context.Context, _ *tap.Info) (context.Context, error) {
			refused <- ctx
			return nil, status.Error(codes.PermissionDenied, "no key")
		}))
		lis := bufconn.Listen(1 << 16)
		go server.Serve(lis)
		defer server.Stop()
		conn, err := grpc.NewClient("passthrough:///node",
			grpc.WithTransportCredentials(insecure.NewCredentials()),
			grpc.WithContextDialer(func(context.Context, string) (net.Conn, error) { return lis.Dial() }))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		err = conn.Invoke(ctx, "/doozer.v1.Doozer/Rev", &emptypb.Empty{}, &emptypb.Empty{})
		if status.Code(err) != codes.PermissionDenied {
			t.Fatalf("Invoke = %v, want PermissionDenied", err)
		}
		synctest.Wait()
		if call := <-refused; call.Err() == nil {
			t.Error("the context of the refused call is still alive, want it canceled")
		}
	})
}
