// The read-only HTTP server behind local.web.
#include <httplib.h>
#include <sodium.h>

#include <cerrno>
#include <chrono>
#include <future>
#include <memory>
#include <mutex>
#include <thread>

#include "node/status/web_module.h"
#include "page_files.h"

namespace starling::web {
namespace {

bool equal_secrets(const std::string& a, const std::string& b) {
  return a.size() == b.size() && sodium_memcmp(a.data(), b.data(), a.size()) == 0;
}

// A foreign web site can point its own name at 127.0.0.1. The browser then sends that name.
bool names_loopback(const std::string& header) {
  const std::string host = header.substr(0, header.find(':'));
  return header.starts_with("[::1]") || host == "localhost" ||
         (host.starts_with("127.") && host.find_first_not_of("0123456789.") == std::string::npos);
}

class HttpSite {
 public:
  explicit HttpSite(WebSite site) : site_(std::move(site)) {
    http_.new_task_queue = [] { return new httplib::ThreadPool(4); };
    http_.set_keep_alive_max_count(1).set_keep_alive_timeout(1);
    http_.set_read_timeout(2).set_write_timeout(2);
    // By default, two nodes could listen on one port and answer in turns.
    http_.set_socket_options([](socket_t socket) {
      const int yes = 1;
      ::setsockopt(socket, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    });
    http_.set_default_headers({{"Content-Security-Policy", "default-src 'self'; img-src data:"},
                               {"X-Content-Type-Options", "nosniff"},
                               {"Cache-Control", "no-store"}});
    // Before the routing, so that the server never reads the body of a request.
    http_.set_pre_routing_handler([this](const auto& request, auto& response) {
      respond(request, response);
      return httplib::Server::HandlerResponse::Handled;
    });
  }

  httplib::Server& http() { return http_; }
  // Returns the port, or -1.
  int bind() {
    if (site_.port == 0) return http_.bind_to_any_port(site_.host);
    return http_.bind_to_port(site_.host, site_.port) ? site_.port : -1;
  }
  // Afterwards no request calls into the node.
  void close() {
    http_.stop();
    const std::lock_guard lock(mutex_);
    closed_ = true;
  }

 private:
  bool has_token(const httplib::Request& request) const {
    const std::string given = request.get_header_value("Authorization");
    const auto basic = httplib::make_basic_authentication_header("starling", site_.token);
    return equal_secrets(given, "Bearer " + site_.token) || equal_secrets(given, basic.second);
  }

  void respond(const httplib::Request& request, httplib::Response& response) {
    const auto send = [&](int code, const std::string& text, const char* type = "text/plain") {
      response.status = code;
      response.set_content(text, std::string(type) + "; charset=utf-8");
    };
    if (site_.token.empty() && !names_loopback(request.get_header_value("Host")))
      return send(403, "Open this page as localhost, or set local.web_token_file.\n");
    if (!site_.token.empty() && !has_token(request)) {
      response.set_header("WWW-Authenticate", "Basic realm=\"starling\"");
      return send(401, "Log in as starling, with the token as the password.\n");
    }
    if (request.method != "GET" && request.method != "HEAD") {
      response.set_header("Allow", "GET, HEAD");
      return send(405, "This page is read-only.\n");
    }
    if (request.path == "/") return send(200, kPageHtml, "text/html");
    if (request.path == "/page.css") return send(200, kPageStyle, "text/css");
    if (request.path == "/page.js") return send(200, kPageScript, "text/javascript");
    const std::lock_guard lock(mutex_);
    if (closed_) return send(503, "The node has ended.\n");
    if (request.path == "/status.json") return send(200, site_.status(), "application/json");
    if (request.path == "/metrics") return send(200, site_.metrics(), "text/plain; version=0.0.4");
    send(404, "This node serves /, /status.json and /metrics.\n");
  }

  WebSite site_;
  httplib::Server http_;
  std::mutex mutex_;
  bool closed_ = false;
};

class ServerThread final : public WebServer {
 public:
  ServerThread(const std::shared_ptr<HttpSite>& site, int port) : site_(site), port_(port) {
    std::packaged_task<void()> listen([site] { site->http().listen_after_bind(); });
    end_ = listen.get_future();
    thread_ = std::thread(std::move(listen));
    // stop() has no effect before the server runs.
    while (!site->http().is_running() && !ends_within(std::chrono::milliseconds(1))) continue;
  }
  // A client that never finishes its request must not keep the node from ending.
  ~ServerThread() override {
    site_->close();
    ends_within(std::chrono::seconds(3)) ? thread_.join() : thread_.detach();
  }
  int port() const override { return port_; }

 private:
  bool ends_within(std::chrono::milliseconds time) const {
    return end_.wait_for(time) == std::future_status::ready;
  }

  std::shared_ptr<HttpSite> site_;
  int port_;
  std::future<void> end_;
  std::thread thread_;
};

}  // namespace

extern "C" [[gnu::visibility("default")]] WebServer* starling_web_serve_1(const WebSite& site,
                                                                          int& error) {
  const auto served = std::make_shared<HttpSite>(site);
  if (const int port = served->bind(); port >= 0) return new ServerThread(served, port);
  error = errno;
  return nullptr;
}

}  // namespace starling::web
