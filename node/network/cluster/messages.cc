#include "node/network/cluster/messages.h"

#include <algorithm>
#include <array>
#include <limits>
#include <nlohmann/json.hpp>

#include "node/addressing/curve.h"
#include "node/cli/error.h"
#include "node/config/address_book.h"
#include "node/studies/config/site_lines.h"
#include "topology/text.h"

namespace starling::cluster {

namespace {

using Json = nlohmann::json;

// Returns nothing if the size, the syntax, a key or a type is wrong.
template <class Body, class Read>
std::optional<Body> parse(std::span<const std::byte> bytes, Read read) {
  if (bytes.size() > kMaxControlBytes) return std::nullopt;
  const auto* text = reinterpret_cast<const char*>(bytes.data());
  const Json json = Json::parse(text, text + bytes.size(), nullptr, false);
  if (!json.is_object()) return std::nullopt;
  try {
    Body body;
    read(json, body);
    return body;
  } catch (const Json::exception&) {
    return std::nullopt;
  }
}

// The library would silently convert 1e300 or -1 to an integer.
template <class T>
T whole(const Json& json) {
  if (!json.is_number_unsigned()) throw Json::type_error::create(302, "not a whole number", &json);
  const auto value = json.get<std::uint64_t>();
  if (value > std::numeric_limits<T>::max())
    throw Json::out_of_range::create(406, "too large", &json);
  return static_cast<T>(value);
}

double number(const Json& json) {
  if (!json.is_number()) throw Json::type_error::create(302, "not a number", &json);
  return json.get<double>();
}

// JSON has no infinity, so null represents it (an unknown smoothness).
double number_or_infinite(const Json& json) {
  return json.is_null() ? std::numeric_limits<double>::infinity() : number(json);
}

bool boolean(const Json& json) {
  if (!json.is_boolean()) throw Json::type_error::create(302, "not true or false", &json);
  return json.get<bool>();
}

const std::string& text_of(const Json& json) { return json.get_ref<const std::string&>(); }

std::string dump(const Json& json) {
  return json.dump(-1, ' ', true, Json::error_handler_t::replace);
}

Json with_reason(Json body, const Reason& reason) {
  body["reason"] = reason.text;
  if (reason.code != ReasonCode::other) body["why"] = reason.code;
  return body;
}

// code: null if it was left out. A copy of a deeply nested value would overflow the stack.
Reason reason_in(const Json& text, const Json* code) {
  return {text_of(text), code ? ReasonCode{whole<std::uint8_t>(*code)} : ReasonCode::other};
}

Reason reason_in(const Json& body) {
  return reason_in(body.at("reason"), body.contains("why") ? &body.at("why") : nullptr);
}

Json record_json(const NodeRecord& r) {
  Json json = Json::array({r.gap_2, r.lambda_n, static_cast<std::uint64_t>(r.mixing_steps),
                           r.constants.smoothness, r.constants.strong_convexity,
                           r.constants.global_smoothness, r.constants.global_strong_convexity});
  if (const ProblemSize& size = r.constants.size; size.dimension > 0)
    json.push_back({size.dimension, size.gradient_work, size.hessian_work, size.sparse ? 1 : 0,
                    size.lost_digits ? 1 : 0});
  if (r.constants.start_value > 0) json.push_back(r.constants.start_value);
  if (r.constants.has_test_rows) json.push_back(true);
  return json;
}

NodeRecord record_of(const Json& json) {
  if (!json.is_array() || json.size() < 7 || json.size() > 10)
    throw Json::type_error::create(302, "not a record", &json);
  NodeRecord r;
  r.gap_2 = number(json[0]);
  r.lambda_n = number(json[1]);
  r.mixing_steps = whole<std::uint16_t>(json[2]);
  r.constants = {number_or_infinite(json[3]), number(json[4]), number_or_infinite(json[5]),
                 number(json[6])};
  r.constants.has_test_rows = json.back() == true;
  const std::size_t size = json.size() - r.constants.has_test_rows;
  const bool has_size = size > 7 && !json[7].is_number();
  if (size > 7U + has_size) r.constants.start_value = number(json[size - 1]);
  if (has_size)
    r.constants.size = {whole<std::uint64_t>(json[7].at(0)), whole<std::uint64_t>(json[7].at(1)),
                        whole<std::uint64_t>(json[7].at(2)), json[7].size() > 3 && json[7][3] == 1,
                        json[7].size() > 4 && json[7][4] == 1};
  return r;
}

Json prepared_json(const Prepared& p) {
  Json json;
  json["view"] = p.view;
  json["age"] = p.age;
  json["step"] = p.step;
  json["begun"] = p.has_model;
  json["record"] = record_json(p.record);
  Json& snapshots = json["held"] = Json::array();
  for (const HeldSnapshot& h : p.snapshots) snapshots.push_back({h.step, h.view});
  if (p.scaling != 0 || p.revision != 0) json["scaling"] = {p.scaling, p.revision};
  if (p.has_run != p.has_model) json["ran"] = p.has_run;
  if (p.awaits_founders) json["early"] = true;
  if (p.awaits_rows) json["waits"] = true;
  if (!p.has_vote) json["blank"] = true;
  if (!p.mask_key.empty()) json["mask"] = p.mask_key;
  if (!p.refusal.empty()) json["refusal"] = p.refusal;
  return json;
}

Prepared prepared_of(const Json& json) {
  Prepared p{whole<std::uint64_t>(json.at("view")), whole<std::uint64_t>(json.at("age")),
             whole<std::uint64_t>(json.at("step")), boolean(json.at("begun")),
             record_of(json.at("record")),          {}};
  const Json& snapshots = json.at("held");
  if (snapshots.size() > kMaxSnapshots)
    throw Json::out_of_range::create(406, "too many snapshots", &snapshots);
  for (const Json& h : snapshots)
    p.snapshots.push_back({whole<std::uint64_t>(h.at(0)), whole<std::uint64_t>(h.at(1))});
  if (!std::ranges::is_sorted(p.snapshots))
    throw Json::out_of_range::create(406, "snapshots out of order", &snapshots);
  if (json.contains("ran")) p.has_run = boolean(json.at("ran")) && p.has_model;
  if (json.contains("early")) p.awaits_founders = boolean(json.at("early"));
  if (json.contains("waits")) p.awaits_rows = boolean(json.at("waits"));
  if (json.contains("blank")) p.has_vote = !boolean(json.at("blank"));
  if (json.contains("mask")) {
    p.mask_key = text_of(json.at("mask"));
    if (!is_curve_key(p.mask_key)) throw Json::type_error::create(302, "not a key", &json);
  }
  if (json.contains("refusal")) p.refusal = text_of(json.at("refusal"));
  // The sender replaces a byte that is not UTF-8 by three.
  if (p.refusal.size() > 3 * kMaxRefusalBytes)
    throw Json::out_of_range::create(406, "too long", &json);
  if (json.contains("scaling")) {
    p.scaling = whole<std::uint64_t>(json.at("scaling").at(0));
    p.revision = whole<std::uint64_t>(json.at("scaling").at(1));
  }
  return p;
}

Json proposal_json(const Proposal& p) { return {p.sequence, p.origin, p.text}; }

Proposal proposal_of(const Json& json) {
  return {whole<std::uint64_t>(json.at(0)), whole<NodeId>(json.at(1)), text_of(json.at(2))};
}

Json slot_json(const Slot& s) {
  return {s.incarnation, s.is_gone, s.revision, s.has_model, s.address, s.origin, s.process};
}

// The transport would throw at an address that it cannot dial.
const std::string& address_in(const Json& json) {
  constexpr std::size_t kMostAddressBytes = 1024;
  const auto is_endpoint = [](std::string_view word) {
    const auto endpoint = parse_endpoint(word);
    return endpoint && !endpoint->ipc;
  };
  const std::string& text = text_of(json);
  if (text.size() > kMostAddressBytes || !std::ranges::all_of(split_words(text), is_endpoint))
    throw Json::type_error::create(302, "not an address", &json);
  return text;
}

Slot slot_of(const Json& json) {
  return {whole<std::uint64_t>(json.at(0)), boolean(json.at(1)),
          whole<std::uint64_t>(json.at(2)), boolean(json.at(3)),
          address_in(json.at(4)),           whole<std::uint32_t>(json.at(5)),
          whole<std::uint32_t>(json.at(6))};
}

NodeId slot_number(const Json& json) {
  const auto id = whole<NodeId>(json);
  if (id >= kSlots) throw Json::out_of_range::create(406, "no such slot", &json);
  return id;
}

Json slots_json(const Slots& slots) {
  Json all = Json::array();
  for (const auto& [id, slot] : slots) all.push_back({id, slot_json(slot)});
  return all;
}

Slots slots_of(const Json& json) {
  Slots slots;
  for (const Json& entry : json) slots[slot_number(entry.at(0))] = slot_of(entry.at(1));
  return slots;
}

// Adds signatures at the end of an entry; none if all are empty.
void add_signatures(Json& entry, std::initializer_list<std::string> signatures) {
  if (std::all_of(signatures.begin(), signatures.end(), [](const auto& s) { return s.empty(); }))
    return;
  for (const std::string& signature : signatures) entry.push_back(signature);
}

std::string signature_at(const Json& entry, std::size_t index) {
  return entry.size() > index ? text_of(entry.at(index)) : std::string();
}

void put_word(std::string& out, std::uint64_t word) {
  for (int b = 0; b < 8; ++b) out.push_back(static_cast<char>(word >> (8 * b)));
}

std::uint64_t word_at(std::span<const std::byte> bytes, std::size_t index) {
  std::uint64_t word = 0;
  for (std::size_t b = 0; b < 8; ++b)
    word |= static_cast<std::uint64_t>(bytes[8 * index + b]) << (8 * b);
  return word;
}

}  // namespace

std::string encode(const Greeting& body) {
  Json expected = Json::array();
  for (const auto& e : body.expected) expected.push_back({e.stream, e.position});
  Json json{{"id", body.id},           {"instance", body.instance},    {"nonce", body.nonce},
            {"window", body.window},   {"counter", body.edge_counter}, {"view", body.view},
            {"begun", body.has_model}, {"heals", body.is_repair},      {"shared", body.shared},
            {"expected", expected},    {"done", body.finished_streams}};
  if (!body.proof.empty()) json["proof"] = body.proof;
  if (body.set_up_ms > 0) json["set_up"] = body.set_up_ms;
  if (!body.knows.empty()) json["knows"] = body.knows;
  if (body.job != 0) json["job"] = {body.job, body.calls, slot_json(body.slot)};
  return dump(json);
}

std::optional<Greeting> decode_greeting(std::span<const std::byte> bytes) {
  return parse<Greeting>(bytes, [](const Json& json, Greeting& body) {
    body.id = whole<NodeId>(json.at("id"));
    body.instance = text_of(json.at("instance"));
    body.nonce = whole<std::uint64_t>(json.at("nonce"));
    body.window = whole<std::uint32_t>(json.at("window"));
    body.edge_counter = whole<std::uint32_t>(json.at("counter"));
    body.view = whole<std::uint64_t>(json.at("view"));
    body.has_model = boolean(json.at("begun"));
    body.is_repair = boolean(json.at("heals"));
    for (const auto& [key, value] : json.at("shared").items()) body.shared[key] = text_of(value);
    for (const Json& e : json.at("expected"))
      body.expected.push_back({whole<std::uint32_t>(e.at(0)), whole<std::uint32_t>(e.at(1))});
    body.finished_streams = whole<std::uint32_t>(json.at("done"));
    if (json.contains("proof")) body.proof = text_of(json.at("proof"));
    if (json.contains("set_up")) body.set_up_ms = whole<std::uint32_t>(json.at("set_up"));
    if (json.contains("knows")) body.knows = text_of(json.at("knows"));
    if (!json.contains("job")) return;
    body.job = whole<std::uint64_t>(json.at("job").at(0));
    body.calls = whole<std::uint64_t>(json.at("job").at(1));
    body.slot = slot_of(json.at("job").at(2));
  });
}

std::string encode(const JoinMessage& body) {
  const Standing& s = body.standing;
  Json fates = Json::array(), rivals = Json::array();
  if (body.kind == JoinMessage::Kind::invitation) {
    for (const Fate& fate : s.fates) fates.push_back({fate.process, fate.has_ended});
    for (const Rival& one : s.rivals) rivals.push_back({one.process, one.origin, one.quorum});
  }
  return dump({{"kind", body.kind},
               {"instance", body.instance},
               {"address", body.address},
               {"origin", body.origin},
               {"standing", {s.has_model, s.progress, s.has_ended}},
               {"descent", {s.descent.root, s.descent.inherited}},
               {"fates", fates},
               {"rivals", rivals},
               {"start", s.drawn_start},
               {"founds", body.may_found},
               {"ready", body.is_ready},
               {"knows", body.knows_address},
               {"company", body.company},
               {"failed", body.failed_entries},
               {"part", {body.job, body.incarnation, body.slot, body.hosts}},
               {"shared", body.shared},
               {"offered", body.offered},
               {"seats", slots_json(body.slots)},
               {"refusal", body.refusal}});
}

std::optional<JoinMessage> decode_join(std::span<const std::byte> bytes) {
  return parse<JoinMessage>(bytes, [](const Json& json, JoinMessage& body) {
    const Json &standing = json.at("standing"), &part = json.at("part");
    body.kind = JoinMessage::Kind{whole<std::uint8_t>(json.at("kind"))};
    body.instance = text_of(json.at("instance"));
    body.address = address_in(json.at("address"));
    body.origin = whole<std::uint32_t>(json.at("origin"));
    body.standing = {boolean(standing.at(0)), whole<std::uint64_t>(standing.at(1)),
                     boolean(standing.at(2))};
    body.standing.descent = {whole<std::uint64_t>(json.at("descent").at(0)),
                             whole<std::uint64_t>(json.at("descent").at(1))};
    for (const Json& fate : json.at("fates"))
      body.standing.fates.push_back({whole<std::uint32_t>(fate.at(0)), boolean(fate.at(1))});
    for (const Json& one : json.at("rivals"))
      body.standing.rivals.push_back({whole<std::uint32_t>(one.at(0)),
                                      whole<std::uint32_t>(one.at(1)),
                                      whole<std::uint32_t>(one.at(2))});
    body.standing.drawn_start = whole<std::uint64_t>(json.at("start"));
    body.may_found = boolean(json.at("founds"));
    body.is_ready = boolean(json.at("ready"));
    body.knows_address = boolean(json.at("knows"));
    for (const Json& address : json.at("company")) body.company.push_back(address_in(address));
    body.failed_entries = whole<std::uint32_t>(json.at("failed"));
    body.job = whole<std::uint64_t>(part.at(0));
    body.incarnation = whole<std::uint64_t>(part.at(1));
    body.slot = slot_number(part.at(2));
    body.hosts = whole<std::uint16_t>(part.at(3));
    for (const auto& [key, value] : json.at("shared").items()) body.shared[key] = text_of(value);
    body.offered = slot_number(json.at("offered"));
    body.slots = slots_of(json.at("seats"));
    body.refusal = printable(text_of(json.at("refusal")));
    const auto own = body.slots.find(body.offered);
    const bool offers_slot = body.job != 0 && own != body.slots.end() && own->second.is_taken() &&
                             !own->second.has_model;
    if (body.kind > JoinMessage::Kind::refusal ||
        (body.kind == JoinMessage::Kind::invitation && !offers_slot))
      throw Json::out_of_range::create(406, "not a join message", &json);
  });
}

std::string encode(const Refusal& body) {
  return dump(with_reason({{"code", exit_code(ExitCode::usage)}}, body));
}

std::optional<Refusal> decode_refusal(std::span<const std::byte> bytes) {
  return parse<Refusal>(bytes, [](const Json& json, Refusal& body) {
    whole<std::uint8_t>(json.at("code"));  // the exit code is always that of a usage error
    body = reason_in(json);
  });
}

std::string encode(const ProbeBody& body) {
  return dump({{"id", body.id},
               {"number", body.number},
               {"answer", body.is_answer},
               {"running", body.running},
               {"clock_s", body.clock_s},
               {"shared", body.shared},
               {"filler", body.filler},
               {"contacts", body.contacts}});
}

std::optional<ProbeBody> decode_probe(std::span<const std::byte> bytes) {
  return parse<ProbeBody>(bytes, [](const Json& json, ProbeBody& body) {
    body.id = whole<NodeId>(json.at("id"));
    body.number = whole<std::uint32_t>(json.at("number"));
    body.is_answer = boolean(json.at("answer"));
    body.running = boolean(json.at("running"));
    body.clock_s = number(json.at("clock_s"));
    for (const auto& [key, value] : json.at("shared").items()) body.shared[key] = text_of(value);
    body.filler = text_of(json.at("filler"));
    if (json.contains("contacts"))
      for (const Json& id : json.at("contacts")) body.contacts.push_back(whole<NodeId>(id));
  });
}

// Every node passes on every entry, so this builds them in place. Lists in braces would copy them.
std::string encode(const StateBody& body) {
  Json json;
  Json& edges = json["edges"] = Json::array();
  Json& nodes = json["nodes"] = Json::array();
  json["late"] = body.start_overdue;
  if (!body.slots.empty()) json["seats"] = slots_json(body.slots);
  for (const auto& [id, incarnation] : body.incarnations)
    json["tickets"].push_back({id, incarnation});
  for (const auto& e : body.edges) {
    edges.push_back({e.edge.u, e.edge.v, e.state.counter, static_cast<unsigned>(e.state.cause),
                     e.state.step, e.state.reason.text, e.is_repair});
    if (const Reason& reason = e.state.reason; reason.code != ReasonCode::other)
      edges.back().insert(edges.back().end(), {e.signature, e.repair_signature, reason.code});
    else
      add_signatures(edges.back(), {e.signature, e.repair_signature});
  }
  for (const auto& n : body.nodes) {
    Json entry = n.prepared ? prepared_json(*n.prepared) : Json();
    entry["id"] = n.id;
    entry["samples"] = n.samples;
    if (n.next) entry["next"] = prepared_json(*n.next);
    Json signatures = Json::array();
    add_signatures(signatures,
                   {n.samples_signature, n.prepared_signature, n.next_signature, n.pace_signature});
    if (!signatures.empty()) entry["signed"] = std::move(signatures);
    if (n.pace.revision > 0) entry["pace"] = {n.pace.revision, n.pace.picoseconds};
    if (const Wishes& w = n.wishes; w != Wishes{})
      add_signatures(entry["wishes"] = {w.revision, w.stop, w.admits}, {n.wishes_signature});
    if (n.wishes.left) entry["left"] = true;
    if (n.wishes.begins_anew) entry["anew"] = true;
    if (!n.wishes.name.empty()) entry["name"] = n.wishes.name;
    nodes.push_back(std::move(entry));
  }
  if (body.proposal)
    add_signatures(json["proposal"] = proposal_json(*body.proposal), {body.proposal_signature});
  if (body.in_force)
    add_signatures(json["in_force"] = proposal_json(*body.in_force), {body.in_force_signature});
  for (const auto& s : body.statements) {
    Json& all = json["statements"];
    all.push_back({s.id, s.revision, s.part, s.parts, s.text});
    add_signatures(all.back(), {s.signature});
  }
  return dump(json);
}

std::optional<StateBody> decode_state(std::span<const std::byte> bytes) {
  return parse<StateBody>(bytes, [](const Json& json, StateBody& body) {
    for (const Json& e : json.at("edges")) {
      const auto cause = whole<std::uint8_t>(e.at(3));
      const Reason reason = reason_in(e.at(5), e.size() > 9 ? &e.at(9) : nullptr);
      if (cause > static_cast<std::uint8_t>(Cause::left) || reason.text.size() > kMaxReasonBytes)
        throw Json::out_of_range::create(406, "unknown cause", &e);
      body.edges.push_back({{whole<NodeId>(e.at(0)), whole<NodeId>(e.at(1))},
                            {whole<std::uint32_t>(e.at(2)), static_cast<Cause>(cause),
                             whole<std::uint64_t>(e.at(4)), reason},
                            boolean(e.at(6)),
                            signature_at(e, 7),
                            signature_at(e, 8)});
    }
    for (const Json& n : json.at("nodes")) {
      StateBody::NodeEntry entry;
      entry.id = whole<NodeId>(n.at("id"));
      entry.samples = whole<std::uint64_t>(n.at("samples"));
      if (n.contains("record")) entry.prepared = prepared_of(n);
      if (n.contains("next")) entry.next = prepared_of(n.at("next"));
      if (n.contains("signed")) {
        entry.samples_signature = signature_at(n.at("signed"), 0);
        entry.prepared_signature = signature_at(n.at("signed"), 1);
        entry.next_signature = signature_at(n.at("signed"), 2);
        entry.pace_signature = signature_at(n.at("signed"), 3);
      }
      if (n.contains("pace"))
        entry.pace = {whole<std::uint64_t>(n.at("pace").at(0)),
                      whole<std::uint64_t>(n.at("pace").at(1))};
      if (n.contains("wishes")) {
        const Json& w = n.at("wishes");
        entry.wishes = {whole<std::uint64_t>(w.at(0)), boolean(w.at(1)),
                        whole<std::uint64_t>(w.at(2)), n.contains("left") && boolean(n.at("left"))};
        entry.wishes.begins_anew = n.contains("anew") && boolean(n.at("anew"));
        entry.wishes_signature = signature_at(w, 3);
        if (n.contains("name")) entry.wishes.name = site_name(text_of(n.at("name")));
      }
      body.nodes.push_back(std::move(entry));
    }
    body.start_overdue = boolean(json.at("late"));
    if (json.contains("seats")) body.slots = slots_of(json.at("seats"));
    if (json.contains("tickets"))
      for (const Json& t : json.at("tickets"))
        body.incarnations[slot_number(t.at(0))] = whole<std::uint64_t>(t.at(1));
    if (json.contains("proposal")) {
      body.proposal = proposal_of(json.at("proposal"));
      body.proposal_signature = signature_at(json.at("proposal"), 3);
    }
    if (json.contains("in_force")) {
      body.in_force = proposal_of(json.at("in_force"));
      body.in_force_signature = signature_at(json.at("in_force"), 3);
    }
    if (json.contains("statements"))
      for (const Json& s : json.at("statements"))
        body.statements.push_back({whole<NodeId>(s.at(0)), whole<std::uint64_t>(s.at(1)),
                                   whole<std::uint32_t>(s.at(2)), whole<std::uint32_t>(s.at(3)),
                                   text_of(s.at(4)), signature_at(s, 5)});
  });
}

std::string encode(const DoneBody& body) {
  Json json{{"step", body.step}, {"code", body.code}, {"status", body.status}};
  if (body.common_model) json["model"] = *body.common_model;
  return dump(with_reason(std::move(json), {body.reason, body.reason_code}));
}

std::optional<DoneBody> decode_done(std::span<const std::byte> bytes) {
  return parse<DoneBody>(bytes, [](const Json& json, DoneBody& body) {
    body.step = whole<std::uint64_t>(json.at("step"));
    body.code = whole<std::uint8_t>(json.at("code"));
    body.status = text_of(json.at("status"));
    body.reason = text_of(json.at("reason"));
    body.reason_code = reason_in(json).code;
    if (json.contains("model")) body.common_model = whole<std::uint64_t>(json.at("model"));
  });
}

std::string encode(const BeatBody& body) {
  Json json;
  json["step"] = body.step;
  json["waiting_s"] = body.waiting_s;
  json["computing_s"] = body.computing_s;
  if (body.waiting_for) json["waiting_for"] = *body.waiting_for;
  if (body.keys != 0) json["keys"] = body.keys;
  if (body.motion != 0) json["motion"] = body.motion;
  return json.dump();
}

std::optional<BeatBody> decode_beat(std::span<const std::byte> bytes) {
  return parse<BeatBody>(bytes, [](const Json& json, BeatBody& body) {
    body.step = whole<std::uint64_t>(json.at("step"));
    body.waiting_s = number(json.at("waiting_s"));
    body.computing_s = number(json.at("computing_s"));
    if (json.contains("waiting_for")) body.waiting_for = whole<NodeId>(json.at("waiting_for"));
    if (json.contains("keys")) body.keys = whole<std::uint64_t>(json.at("keys"));
    if (json.contains("motion")) body.motion = whole<std::uint64_t>(json.at("motion"));
  });
}

std::string encode(const AskBody& body) {
  std::string out;
  put_word(out, body.offset);
  return out;
}

std::optional<AskBody> decode_ask(std::span<const std::byte> bytes) {
  if (bytes.size() != 8) return std::nullopt;
  return AskBody{word_at(bytes, 0)};
}

std::string encode(const PartBody& body) {
  std::string out;
  for (const std::uint64_t word : {body.step, body.offset, body.total}) put_word(out, word);
  out.append(reinterpret_cast<const char*>(body.bytes.data()), body.bytes.size());
  return out;
}

std::optional<PartBody> decode_part(std::span<const std::byte> bytes) {
  if (bytes.size() <= 24 || bytes.size() > kMaxControlBytes) return std::nullopt;
  const PartBody part{word_at(bytes, 0), word_at(bytes, 1), word_at(bytes, 2), bytes.subspan(24)};
  if (part.offset > part.total || part.bytes.size() > part.total - part.offset) return std::nullopt;
  return part;
}

std::string encode(const ColumnsBody& body) {
  std::string out;
  for (const std::uint64_t word : {body.name, body.offset, body.end}) put_word(out, word);
  out.append(reinterpret_cast<const char*>(body.packed.data()), body.packed.size());
  return out;
}

std::optional<ColumnsBody> decode_columns(std::span<const std::byte> bytes) {
  if (bytes.size() < 24 || bytes.size() > kMaxControlBytes) return std::nullopt;
  const ColumnsBody body{word_at(bytes, 0), word_at(bytes, 1), word_at(bytes, 2),
                         bytes.subspan(24)};
  if (body.offset > body.end) return std::nullopt;
  return body;
}

std::vector<std::byte> control_frame(FrameHeader header, std::string_view body) {
  const auto bytes = std::as_bytes(std::span(body.data(), body.size()));
  header.payload_bytes = static_cast<std::uint32_t>(body.size());
  std::vector<std::byte> frame(kHeaderBytes + body.size());
  encode(header, std::span<std::byte, kHeaderBytes>(frame.data(), kHeaderBytes));
  std::copy_n(bytes.begin(), body.size(), frame.begin() + kHeaderBytes);
  seal(frame, hash_payload(bytes));
  return frame;
}

std::vector<StateBody> state_since(const ClusterState& state, std::uint64_t known,
                                   std::uint64_t started) {
  // These limits leave room for two records with kMaxSnapshots snapshots per node. A proposal has
  // up to 64 KiB of text, so it gets a body of its own. Edges come before nodes: the receiver of a
  // record must know the counters behind it.
  constexpr std::size_t kMaxEdges = 256, kMaxNodes = 24, kMaxSlots = 64;
  std::vector<StateBody> bodies;
  const auto add = [&]() -> StateBody& {
    bodies.emplace_back().start_overdue = state.start_overdue();
    return bodies.back();
  };
  const auto with_room = [&]() -> StateBody& {
    const bool full = bodies.empty() || bodies.back().edges.size() == kMaxEdges ||
                      bodies.back().nodes.size() == kMaxNodes;
    return full ? add() : bodies.back();
  };
  // Slots come first, and those that are gone all in one body (overlay.cc).
  for (const bool gone : {true, false})
    for (NodeId i = 0; state.is_open() && i < kSlots; ++i)
      if (state.slot_version(i) > known && state.slot(i).is_gone == gone)
        (bodies.empty() || (!gone && bodies.back().slots.size() >= kMaxSlots) ? add()
                                                                              : bodies.back())
            .slots[i] = state.slot(i);
  for (std::size_t e = 0; e < state.edges().size(); ++e) {
    if (state.edge_version(e) <= known) continue;
    const Edge& edge = state.edges()[e];
    const bool repair = !state.is_open() && state.is_repair_edge(edge.u, edge.v);
    if (repair || (state.edge_version(e) > started && state.edge(e) != EdgeState{}))
      with_room().edges.push_back({edge, state.edge(e), repair, {}, {}});
  }
  for (const auto& [edge, unknown] : state.unknown_edges())
    if (unknown.version > known && !state.is_open())
      with_room().edges.push_back({edge, unknown.state, false, {}, {}});
  for (NodeId i = 0; i < state.graph().nodes(); ++i)
    if (state.node_version(i) > known && state.samples(i) > 0 &&
        (state.node_version(i) > started || state.next(i) || state.pace(i).revision > 0 ||
         state.wishes(i).revision > 0))
      with_room().nodes.push_back(
          {i, state.samples(i), state.prepared(i), state.next(i), state.pace(i), state.wishes(i)});
  for (NodeId i = 0; i <= state.graph().nodes(); ++i) {  // one body for each part
    const Statement& all = state.statement(i);
    for (std::size_t part = 0; part < all.parts.size(); ++part)
      if (all.versions[part] > known)
        add().statements.push_back({i, all.revision, part, all.parts.size(), all.parts[part], {}});
  }
  if (state.run_version() > known) {
    if (state.proposal().sequence > 0) add().proposal = state.proposal();
    if (state.in_force().sequence > 0) add().in_force = state.in_force();
    if (bodies.empty()) add();  // only start_overdue has changed
  }
  if (!state.is_open()) return bodies;
  for (StateBody& body : bodies) {
    const auto name = [&](NodeId i) { body.incarnations[i] = state.slot(i).incarnation; };
    for (const auto& entry : body.edges)
      std::ranges::for_each(std::array{entry.edge.u, entry.edge.v}, name);
    for (const auto& entry : body.nodes) name(entry.id);
  }
  return bodies;
}

}  // namespace starling::cluster
