#include "node/simulation/open/open_verdict.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>

#include "node/config/in_place.h"
#include "node/network/cluster/timings.h"
#include "node/simulation/open/open_hosts.h"
#include "node/simulation/varied_timings.h"
#include "topology/text.h"

namespace starling::simulation {

namespace {

// The longest pause of a host that flaps is 256 s.
constexpr double kDeadline_s = 300, kLook_s = 0.25;
constexpr double kSteady_s = 3;  // hosts that are one job for so long have no join on its way
constexpr std::uint64_t kProbeSteps = 8;
constexpr double kModelTolerance = 1e-6, kRoundingOfCodec = 1.0 / 256;  // bfloat16
constexpr double kClearTrace = 1e-3, kNoTrace = 1e-12;
constexpr std::uint64_t kAnswersOfDescent = 4;
constexpr double kLongStall_s = 3.5;     // about 3/4 of the silence limit
constexpr double kDoubtedStall_s = 2.5;  // half of it
constexpr double kTrainedWork = 5;
constexpr std::uint64_t kLeadOfNews = 2;  // a partition steps on while its hosts move one by one
constexpr const char* kResumedAlone = "alone since it has resumed a job of several hosts";

class OpenJudge {
 public:
  using Phase = HostEvent::Phase;
  using Kind = HostEvent::Kind;
  using Values = SimProgram::Values;

  explicit OpenJudge(const Scenario& scenario)
      : scenario_(scenario),
        hosts_(scenario, [this](const auto&... seen) { check_answer(seen...); }),
        is_pairwise_(gossips_pairwise(hosts_.world.config)) {
    const Config& config = hosts_.world.config;
    const std::string codec = "shared.compression.codec", &name = codec_of(config);
    if (name != "none" && !(is_pairwise_ && (name == "bfloat16" || name == "float32")))
      throw ConfigError(shown(config, codec) + "simulated programs cannot check its results");
    if (name != "none") rounding_ = kRoundingOfCodec;
    if (config.shared.outer.kind != "none")
      throw ConfigError(shown(config, "shared.outer.kind") +
                        "simulated programs cannot check its results");
  }

  OpenVerdict judge() {
    wait(schedule(Phase::trouble));
    check_founders();
    verdict_.exemption = why_no_progress_is_due();
    if (verdict_.exemption.empty() && heals() && passes_calm_phase() && spreads_notes()) finish();
    if (!verdict_.exemption.empty()) verdict_.exemptions.insert(verdict_.exemption);
    check_founders();
    verdict_.logs = hosts_.logs();
    return std::move(verdict_);
  }

 private:
  void violate(const std::string& rule, const std::string& text) {
    verdict_.violations.try_emplace(rule,
                                    text + ", at " + with_digits(hosts_.world.seconds(), 5) + " s");
  }

  // --- safety

  void check_answer(const HostProcess& process, const Values& x, std::uint64_t progress) {
    using Record = ModelRecord;
    if (!process.is_right()) {
      for (NodeId host = 0; host < Scenario::kHosts; ++host)
        if (x[Record::kOfHost + host] > 0 && steps_of(host) > 0)
          violate("stranger", process.name() + " has the work of host " + std::to_string(host));
      return;
    }
    check_whole(process, x);
    follow_tracers(process, x);
    follow_halves(process, x);
    const bool had_own_job = !process.x.empty() && process.x[Record::kForeign] < kModelTolerance;
    if (x[Record::kForeign] > kModelTolerance && had_own_job && process.x[Record::kWork] > 0 &&
        kLeadOfNews * hosts_.foreign_steps < process.progress)
      violate("foreign",
              "the checkpoint of another job has replaced the model of " + process.name());
    if (!process.x.empty() && process.x[Record::kWork] >= kTrainedWork && x[Record::kWork] < 1)
      violate("untrained", process.name() + " has lost its trained model for start values");
    if (process.x.empty()) check_newcomer(process, x);
    for (const HostProcess& other : hosts_.processes)
      if (other.program->entries.empty())
        work_at_entry_[{&other, &process, process.program->entries.size()}] = x[Record::kWork];
    const bool changes_job =
        !process.x.empty() &&
        std::abs(x[Record::kForeign] - process.x[Record::kForeign]) > kModelTolerance;
    // The last progress is exact, and that of the part that was ahead.
    const bool has_moved =
        process.asked == embedding::Kind::finish && process.program->entries.size() > 1;
    if (progress < process.progress && (changes_job || has_moved))
      verdict_.exemptions.emplace("falls: a process has joined another part");
    else if (progress < process.progress)
      violate("falls", "the progress of " + process.name() + " has fallen from " +
                           std::to_string(process.progress) + " to " + std::to_string(progress));
    if (!has_met_foreign_disk()) check_once(process, x, progress);
  }

  // Two transfers that overlap may take all of a new tracer away, to a host that then dies. So only
  // one that a model has had for a while is part of its descent. With slices, a program gives a
  // value to its node and sees its change only once in a pass.
  std::uint64_t answers_of_descent() const {
    return kAnswersOfDescent * (scenario_.has_slices ? ModelRecord::kSlices : 1);
  }

  void follow_tracers(const HostProcess& process, const Values& x) {
    for (std::size_t k = ModelRecord::kFirstTracer; k < x.size(); ++k)
      if (std::uint64_t& answers = answers_with_[&process][k]; answers < answers_of_descent())
        answers = x[k] > kClearTrace ? answers + 1 : 0;
  }

  // Exactly one half and then nothing: two overlapping transfers, whose receivers may both die.
  void follow_halves(const HostProcess& process, const Values& x) {
    if (!is_pairwise_ || process.x.empty()) return;
    for (std::size_t k = ModelRecord::kFirstTracer; k < x.size(); ++k)
      if (process.x[k] == 0.5 && x[k] == 0 && process.program->entries.size() == 1)
        halves_lost_.emplace(&process, k);
  }

  void check_descent(const HostProcess& process) {
    const Values result = process.result();
    const auto ended = std::ranges::count_if(hosts_.processes, &HostProcess::is_told_to_end);
    for (const auto& [k, answers] : answers_with_[&process]) {
      if (answers < answers_of_descent() || std::abs(result[k]) >= kNoTrace) continue;
      if (ended >= 2 && halves_lost_.contains({&process, k}))
        verdict_.exemptions.emplace("dropped: two hosts have died with the halves of a tracer");
      else if (process.hangs && scenario_.has_slices)  // a stop waits only so long for all values
        verdict_.exemptions.emplace("dropped: a program that hangs has not passed all its slices");
      else
        violate("dropped", process.name() + " succeeds with a model that lacks its tracer " +
                               std::to_string(k - ModelRecord::kFirstTracer));
    }
  }

  // Half of the work is what an average with its start values would give. The members go on while
  // it fetches, so their work counts as it was when the newcomer entered. A member that has since
  // moved to another partition has dropped that work.
  void check_newcomer(const HostProcess& process, const Values& x) {
    constexpr double kLeastShare = 0.6;
    std::optional<double> least;
    double before_move = INFINITY;
    for (const HostProcess& other : hosts_.processes)
      if (!other.program->entries.empty() && &other != &process &&
          other.program->entries.back().job == process.program->entries.back().job &&
          other.lives() && (!other.x.empty() || other.program->entries.back().founds)) {
        const std::size_t entry = other.program->entries.size();
        before_move =
            std::min(before_move, std::max(work_at_entry_[{&process, &other, entry}],
                                           work_at_entry_[{&process, &other, entry - 1}]));
        least = std::min(least.value_or(INFINITY), work_at_entry_[{&process, &other, entry}]);
      }
    if (least && scenario_.has_slices) *least -= ModelRecord::kSlices;  // a node is a pass behind
    if (least >= kTrainedWork && x[ModelRecord::kWork] < kLeastShare * *least)
      violate("untrained", process.name() + " has joined with the work " +
                               with_digits(x[ModelRecord::kWork], 3) +
                               ", but each member has at least " + with_digits(*least, 3));
    else if (least && before_move >= kTrainedWork + ModelRecord::kSlices &&
             x[ModelRecord::kWork] < kLeastShare * (before_move - ModelRecord::kSlices))
      verdict_.exemptions.emplace("untrained: a member has dropped its work during a join");
  }

  // In pairwise gossip, each frame of a transfer sees the model at another moment.
  void check_whole(const HostProcess& process, const Values& x) {
    for (std::size_t k = 0; k < ModelRecord::kFirstTracer; ++k) {
      const std::size_t entry = k % ModelRecord::kSize;
      const bool may_differ = is_pairwise_ && entry != ModelRecord::kForeign;
      const double expected = entry == ModelRecord::kOne ? hosts_.one()
                              : may_differ               ? x[k]
                                                         : x[entry];
      if (!(std::abs(x[k] - expected) <= kModelTolerance))
        return violate("torn", "value " + std::to_string(k) + " of " + process.name() + " is " +
                                   shortest(x[k]) + " instead of " + shortest(expected));
    }
  }

  void check_once(const HostProcess& process, const Values& x, std::uint64_t progress) {
    std::uint64_t all = 0;
    for (NodeId host = 0; host < Scenario::kHosts; ++host) {
      all += steps_of(host);
      if (x[ModelRecord::kOfHost + host] >
          (1 + rounding_) * static_cast<double>(steps_of(host)) + kModelTolerance)
        violate("twice", "the model of " + process.name() + " has more steps of host " +
                             std::to_string(host) + " than that has made");
    }
    // In step, a host takes each of its steps for one of all members until the mix shows the truth.
    const std::vector<Entry>& entries = process.program->entries;
    const bool keeps_estimate = !is_pairwise_ && entries.size() > 1 && entries.back().founds;
    if (progress > all && keeps_estimate && progress - all < Scenario::kHosts)
      verdict_.exemptions.emplace("twice: a host has gone on alone from an estimated progress");
    else if (progress > all)
      violate("twice", process.name() + " sees the progress " + std::to_string(progress) +
                           " after " + std::to_string(all) + " steps of all hosts");
  }

  // With its start values. by_itself: without the help of a host that calls it in turn.
  bool may_begin(const HostProcess& process, bool by_itself = false) const {
    const std::vector<NodeId>& joins = process.start.joins;
    const auto calls_back = [&](NodeId host) {
      return !by_itself && std::ranges::any_of(hosts_.processes, [&](const HostProcess& other) {
        return other.host() == host && std::ranges::contains(other.start.joins, process.host());
      });
    };
    return process.start.listens &&
           (std::ranges::contains(joins, process.host()) || std::ranges::all_of(joins, calls_back));
  }

  void check_founders() {
    for (const HostProcess& process : hosts_.processes) {
      const std::vector<Entry>& entries = process.program->entries;
      if (!process.is_right() || entries.empty()) continue;
      if (entries[0].founds && !process.stored_progress && !may_begin(process))
        violate("second job", process.name() + " has founded a job, but was told to join one");
      if (process.program->has_ignored_member && !process.stored_progress)
        violate("second job",
                process.name() + " has founded a job, although a member had answered");
    }
  }

  std::uint64_t steps_of(NodeId host) const {
    std::uint64_t steps = 0;
    for (const HostProcess& process : hosts_.processes)
      if (process.host() == host && process.is_right()) steps += process.steps;
    return steps;
  }
  bool has_met_foreign_disk() const {
    return std::ranges::any_of(hosts_.processes, &HostProcess::has_foreign_disk);
  }

  // --- time

  // Returns the time until the last of these events is over.
  double schedule(Phase phase) {
    double last_s = 0;
    for (const HostEvent& event : scenario_.events) {
      if (event.phase != phase) continue;
      hosts_.world.after(event.at_s, [this, &event] { hosts_.apply(event); });
      last_s = std::max(last_s, event.at_s + event.for_s);
    }
    return last_s;
  }

  // Null: it has not ended for that, or nothing in the scenario explains it.
  const char* why_unmerged(const HostProcess& process) const {
    const std::string& end = process.program->end;
    if (scenario_.drifts && end.contains("a mean would spoil both")) return "its part has drifted";
    if (has_met_foreign_disk() && end.contains("another training")) return "another training";
    return nullptr;
  }

  // As the message tells the user.
  void restart_unmerged() {
    for (HostProcess& process : hosts_.processes) {
      if (!why_unmerged(process) || std::exchange(process.is_told_to_end, true)) continue;
      verdict_.losses.emplace(std::string("no merge: ") + why_unmerged(process));
      HostEvent start = process.start;
      start.disk = HostEvent::Disk::kept;
      hosts_.world.after(0, [this, start] { hosts_.apply(start); });
    }
  }

  bool wait(double seconds) {
    for (double left = seconds; left > 0 && !is_stuck_; left -= 1) {
      is_stuck_ = !hosts_.run(std::min(left, 1.0));
      if (members_.empty()) restart_unmerged();
    }
    if (is_stuck_) violate("stuck", "the hosts poll without a pause");
    return !is_stuck_;
  }

  template <class Condition>
  bool comes_true(Condition condition, double more_s = 0) {
    for (const double end_s = hosts_.world.seconds() + kDeadline_s + more_s; !condition();)
      if (hosts_.world.seconds() > end_s || !wait(kLook_s)) return false;
    return true;
  }

  // --- progress

  // Only the addresses that a user has given count, although hosts remember others.
  std::string why_no_progress_is_due() {
    std::vector<const HostProcess*> staying;
    for (const HostProcess& process : hosts_.processes)
      if (process.is_right() && !process.is_told_to_end) staying.push_back(&process);
    if (std::ranges::none_of(staying, [](const HostProcess* one) { return one->start.listens; }))
      return "no host that listens is left";
    const auto calls = [](const HostProcess& one, const HostProcess& other) {
      return !other.start.is_behind_nat && std::ranges::count(one.start.joins, other.host()) > 0;
    };
    std::vector<const HostProcess*> reached{staying[0]};
    for (std::size_t next = 0; next < reached.size(); ++next)
      for (const HostProcess* other : staying)
        if (std::ranges::count(reached, other) == 0 &&
            (calls(*other, *reached[next]) || calls(*reached[next], *other)))
          reached.push_back(other);
    return reached.size() < staying.size() ? "some hosts have no address of the others" : "";
  }

  // The rule "second job" forbids it to found a job, so it and those that call it can only give up.
  bool has_outlived_job(const HostProcess& process) const {
    const auto is_in_job = [](const HostProcess& other) {
      return other.is_right() && other.lives() && !other.program->entries.empty() &&
             (!other.x.empty() || other.program->entries.back().founds);
    };
    // A member that calls this host counts, too.
    const bool has_met_member =
        hosts_.world.counter.has_been_answered(process.host()) ||
        process.program->log.find("a member has answered, but") != std::string::npos;
    const bool has_first_host = std::ranges::any_of(hosts_.processes, [this](const auto& one) {
      return one.is_right() && !one.is_told_to_end && may_begin(one, true);
    });
    return process.is_right() && process.start.listens && !process.is_told_to_end &&
           process.x.empty() && (has_met_member || !has_first_host) &&
           std::ranges::none_of(hosts_.processes, is_in_job);
  }

  bool nobody_has_failed() {
    const auto has_failed = [](const HostProcess& process) {
      return process.is_right() && !process.lives() && !process.is_told_to_end;
    };
    const auto has_given_up = [&](const HostProcess& process) {
      return has_failed(process) && process.program->end.starts_with("start_limit");
    };
    const bool is_job_gone = std::ranges::any_of(
        hosts_.processes, [this](const auto& one) { return has_outlived_job(one); });
    bool is_excused = false;
    for (const HostProcess& process : hosts_.processes)
      if (is_job_gone && has_given_up(process))
        is_excused = true;
      else if (has_failed(process))
        violate(process.program->end.find("configurations differ") == std::string::npos ? "ends"
                                                                                        : "refused",
                process.name() + " has ended: " + process.program->end);
    if (is_excused)
      verdict_.exemption = "the last member has died while a host that listens was joining";
    return !is_excused && !verdict_.violations.contains("ends") &&
           !verdict_.violations.contains("refused");
  }

  bool heals() {
    double apart_s = hosts_.world.seconds();
    const bool has_healed = comes_true([&] {
      if (!hosts_.are_one_job() ||
          std::ranges::any_of(hosts_.living(), &HostProcess::is_told_to_end))
        apart_s = hosts_.world.seconds();
      return !nobody_has_failed() || hosts_.world.seconds() - apart_s >= kSteady_s;
    });
    if (!has_healed && !is_stuck_) violate("one job", "the hosts are still apart");
    if (!has_healed || !nobody_has_failed()) return false;
    // Against a model of another origin, only the steps with the present token count (descent.h).
    const auto is_behind = [](const HostProcess* process) {
      const bool has_heritage = process->x[ModelRecord::kForeign] > kModelTolerance;
      return process->progress + (has_heritage ? 0 : process->inherited) < process->stored_progress;
    };
    for (const HostProcess* process : hosts_.living())
      if (is_behind(process) && !process->has_foreign_disk)
        violate("checkpoint", process->name() + " had a checkpoint of progress " +
                                  std::to_string(*process->stored_progress) +
                                  ", but the job is at " + std::to_string(process->progress));
    return true;
  }

  std::uint64_t steps_of_all() const {
    std::uint64_t steps = 0;
    for (NodeId host = 0; host < Scenario::kHosts; ++host) steps += steps_of(host);
    return steps;
  }

  bool passes_calm_phase() {
    members_ = hosts_.living();
    for (HostProcess* process : members_) {
      // An exact mean that some programs miss, because they wait in finish, has other weights.
      process->most_probes = is_pairwise_ ? UINT64_MAX : kProbeSteps;
      progress_at_calm_ = std::max(progress_at_calm_, process->progress);
    }
    steps_at_calm_ = steps_of_all();
    const auto has_stepped = [](const HostProcess* process) {
      return process->probes_made >= kProbeSteps;
    };
    if (!wait(schedule(Phase::calm))) return false;
    if (comes_true(
            [&] { return !nobody_has_failed() || std::ranges::all_of(members_, has_stepped); }))
      return nobody_has_failed();
    if (!is_stuck_) violate("one job", "a host of the whole job makes no steps");
    return false;
  }

  bool spreads_notes() {
    const auto knows_all = [this](const HostProcess* reader) {
      const auto known = reader->program->state.clock->news()->hosts();
      return std::ranges::all_of(members_, [&](const HostProcess* writer) {
        const auto entry = known.find(writer->program->entries.back().slot);
        return writer->note.empty() || (entry != known.end() && entry->second.note == writer->note);
      });
    };
    if (comes_true([&] { return std::ranges::all_of(members_, knows_all); })) return true;
    if (!is_stuck_) violate("notes", "a host lacks the latest note of another");
    return false;
  }

  void finish() {
    const auto in_finish = [this](auto test) {
      return std::ranges::any_of(scenario_.events, [&](const HostEvent& event) {
        return event.phase == Phase::finish && test(event);
      });
    };
    const bool is_hit = in_finish([](const HostEvent&) { return true; });
    const bool may_split = in_finish([](const HostEvent& event) { return event.for_s > 0; });
    const bool hangs = in_finish([](const HostEvent& event) { return event.kind == Kind::hang; });
    hosts_.finish();
    schedule(Phase::finish);
    if (!comes_true([&] { return std::ranges::none_of(members_, &HostProcess::lives); },
                    hangs ? embedding::HangWatch::kDefaultLimit_s : 0)) {
      const bool is_stopped = in_finish([this](const HostEvent& event) {
        return event.kind == Kind::stop && event.hosts[0] == members_[0]->host();
      });
      const auto only_hangs = [](const HostProcess* one) { return one->hangs || !one->lives(); };
      if (((members_.size() == 1 && !is_stopped) || may_split) &&
          std::ranges::all_of(members_, only_hangs))
        verdict_.exemption = "the only program hangs, and nobody waits for it";
      else if (!is_stuck_)
        violate("finish", "some processes have not ended");
      return;
    }
    std::vector<const HostProcess*> successful;
    for (const HostProcess* process : members_) {
      if (process->program->end == "stopped" && !process->result().empty())
        successful.push_back(process);
      else if (const char* const cause =
                   process->is_told_to_end ? "" : cause_of_failure(*process, may_split);
               !cause)
        violate("finish", process->name() + " has ended: " + process->program->end);
      else if (*cause)
        verdict_.losses.emplace(cause);
    }
    verdict_.has_result = !successful.empty();
    for (const HostProcess* process : successful) {
      for (const HostProcess* other : successful)
        if (process->result() != other->result())
          violate("one model",
                  process->name() + " and " + other->name() + " succeed with different models");
      check_descent(*process);
      if (!is_hit) check_calm_steps(*process);
    }
  }

  // A lone host cannot tell a power cut from a partition, and cannot call a host behind NAT. Its
  // message must name the kind of loss that the faults explain. Null: nothing does.
  const char* cause_of_failure(const HostProcess& process, bool may_split) const {
    const std::string& end = process.program->end;
    if (process.hangs && end.starts_with("this program has made no call"))
      return "its program hangs";
    if (may_split && end == "stopped")
      return "the others have ended while it was frozen or cut off";
    if (may_split && end.starts_with("the others have taken their last mean"))
      return "the others have finished while it was frozen or cut off";
    if (may_split && end.starts_with("stopped by a signal or command while waiting"))
      return "stopped during a partition";
    if (may_split && why_unmerged(process)) return "no merge in finish";
    if (end == "stopped" && process.hangs && process.program->state.slicer.lacks_steps())
      return "its program hangs";
    if (end == "stopped" && members_.size() == 1 && process.stored_progress) return kResumedAlone;
    if (may_lose_half_in_silence() &&
        (end == "stopped"
             ? process.program->state.attendance.hosts().missing.size() >= members_.size()
             : is_stopped_beside_a_doubt(process)))
      return "stopped after half of the hosts have fallen silent";
    // The last host of the smaller part is alone when the others have given up.
    const auto is_outvoted = [](const HostProcess* one) {
      return one->program->end.starts_with("this host is in the smaller part");
    };
    if (is_outvoted(&process) || (end.starts_with("this host is alone") && !may_split &&
                                  std::ranges::any_of(members_, is_outvoted)))
      return may_split                    ? "in the smaller part after a partition in finish"
             : may_lose_half_in_silence() ? "half of the hosts have fallen silent at once"
                                          : nullptr;
    if (!end.starts_with("this host is alone")) return nullptr;
    if (may_split) return "alone after a freeze or a partition in finish";
    const auto stays = [&](const HostProcess* one) {
      return one != &process && !one->is_told_to_end && !one->hangs;
    };
    const auto could_be_company = [&](const HostProcess* one) {
      return stays(one) && !(one->start.is_behind_nat && process.start.is_behind_nat);
    };
    if (process.hangs || std::ranges::any_of(members_, could_be_company)) return nullptr;
    if (std::ranges::any_of(members_, stays)) return "alone, since all who are left are behind NAT";
    if (end.contains("in a job with further hosts before this start") && members_.size() == 1)
      return kResumedAlone;
    if (end.contains("had lost most others") && may_lose_half_in_silence())
      return "alone after it has joined the smaller part";
    const auto was_killed_behind_nat = [&](const HostProcess& one) {
      return &one != &process && one.start.is_behind_nat && one.is_told_to_end;
    };
    if (std::ranges::count_if(hosts_.processes, was_killed_behind_nat) > 1 &&
        process.program->state.attendance.heard_since(Instant(0)).size() > 1)
      return "alone after several hosts behind NAT have died";
    // It does not call a host during its pause, so no refusal can confirm the death.
    if (process.program->log.contains(" stays out for ") &&
        !process.program->state.attendance.heard_since(Instant(0)).empty())
      return "alone after the death of a host that had flapped";
    const bool names_silence = end.find("(silent)") != end.npos;
    const bool names_absence = end.find("(absent)") != end.npos;
    for (const HostEvent& event : scenario_.events) {
      if (event.is_behind_nat && event.hosts[0] != process.host() && names_absence)
        return "alone, and cannot call a lost host behind NAT";
      if (event.kind != Kind::power_off && event.kind != Kind::partition &&
          event.kind != Kind::freeze)
        continue;
      if (event.phase == Phase::finish) return "alone after a power cut in finish";
      if (members_.size() == 1) return "alone since a silence before finish";
      if (names_silence && event.kind == Kind::freeze && event.for_s >= kLongStall_s &&
          end.contains("keep the model of this host") && has_death_in(event))
        return "alone after a death in a long stall";
      if (names_silence && ends_in_death(event, process))
        return "alone after a death in a long stall";
      if (names_silence && event.kind == Kind::partition && has_death_in(event))
        return "alone after a death behind a partition";
      // Its witnesses were lost, too, or slept.
      if (names_absence && event.kind == Kind::power_off &&
          !std::ranges::contains(members_, event.hosts[0], &HostProcess::host))
        return "alone in finish, and a host has fallen silent before";
      // A host that is among the members again leaves no doubt.
      if (names_silence && (std::ranges::count(members_, event.hosts[0], &HostProcess::host) == 0 ||
                            hides_death(event)))
        return "alone in finish, and a host has fallen silent before";
    }
    return nullptr;
  }

  // A host of the smaller part waits for the lost ones longer than a stopped one waits for it.
  bool is_stopped_beside_a_doubt(const HostProcess& process) const {
    const auto has_given_up = [](const HostProcess* one) {
      return one->program->end.starts_with("stopped by a signal while waiting");
    };
    const auto has_doubted = [](const HostProcess* one) {
      return one->program->end.starts_with("this host is alone") &&
             one->program->log.contains("this host is in the smaller part");
    };
    return (has_given_up(&process) || has_doubted(&process)) &&
           std::ranges::any_of(members_, has_given_up) &&
           std::ranges::any_of(members_, has_doubted);
  }

  // Some host that the others could not reach has never come back.
  bool may_lose_half_in_silence() const {
    return std::ranges::any_of(scenario_.events,
                               [](const HostEvent& event) {
                                 return event.kind == Kind::power_off ||
                                        event.kind == Kind::partition ||
                                        event.kind == Kind::freeze || event.is_behind_nat;
                               }) &&
           std::ranges::any_of(hosts_.processes, &HostProcess::is_told_to_end);
  }

  // Both ends are still replacing the silent connection, so the end of that proves nothing,
  // whichever of them survives.
  bool ends_in_death(const HostEvent& stall, const HostProcess& survivor) const {
    return stall.kind == Kind::freeze && stall.phase == Phase::calm &&
           stall.for_s >= kDoubtedStall_s &&
           std::ranges::any_of(scenario_.events, [&](const HostEvent& event) {
             return event.kind == Kind::kill && event.phase == Phase::finish &&
                    (event.hosts == stall.hosts || stall.hosts[0] == survivor.host()) &&
                    event.at_s < kLook_s;
           });
  }

  bool has_death_in(const HostEvent& stall) const {
    return std::ranges::any_of(scenario_.events, [&](const HostEvent& event) {
      return (event.kind == Kind::kill || event.kind == Kind::start) &&
             event.phase == stall.phase && event.at_s >= stall.at_s - kLook_s &&
             event.at_s <= stall.at_s + stall.for_s;
    });
  }

  // The witness that misses the end of a connection later finds only silence, if a new process has
  // the port. That may also be another host of the same origin, so the loss stays in doubt.
  bool hides_death(const HostEvent& pause) const {
    return std::ranges::any_of(hosts_.processes, [&](const HostProcess& process) {
      const HostEvent& start = process.start;
      const auto is_earlier = [&](const HostProcess& other) {
        return other.host() == process.host() && other.start.at_s < start.at_s;
      };
      return start.phase == pause.phase && start.at_s >= pause.at_s &&
             start.at_s <= pause.at_s + pause.for_s &&
             std::ranges::any_of(hosts_.processes, is_earlier);
    });
  }

  void check_calm_steps(const HostProcess& process) {
    double added = 0;
    for (const HostProcess* member : members_)
      added += static_cast<double>(member->probes_made) / static_cast<double>(members_.size());
    for (std::size_t k = ModelRecord::kProbe; k < ModelRecord::kFirstTracer;
         k += ModelRecord::kSize)
      if (!(std::abs(process.last[k] - added) <= kModelTolerance))
        violate("calm", "the hosts have added " + shortest(added) +
                            " on average, but the last model has " + shortest(process.last[k]));
    const std::uint64_t due = progress_at_calm_ + steps_of_all() - steps_at_calm_;
    if (process.progress < due)
      violate("calm", process.name() + " ends at progress " + std::to_string(process.progress) +
                          " instead of at least " + std::to_string(due));
  }

  const Scenario& scenario_;
  OpenVerdict verdict_;
  OpenHosts hosts_;
  const bool is_pairwise_;
  double rounding_ = 0;  // relative, of a transfer
  bool is_stuck_ = false;
  // By newcomer, member, and the number of that member's entries.
  std::map<std::tuple<const HostProcess*, const HostProcess*, std::size_t>, double> work_at_entry_;
  std::map<const HostProcess*, std::map<std::size_t, std::uint64_t>> answers_with_;  // by tracer
  std::set<std::pair<const HostProcess*, std::size_t>> halves_lost_;  // with the tracer
  std::vector<HostProcess*> members_;                                 // from the calm phase on
  std::uint64_t progress_at_calm_ = 0, steps_at_calm_ = 0;
};

}  // namespace

OpenVerdict judge_open_job(const Scenario& scenario) {
  std::optional<VariedTimings> varied;
  if (scenario.varies_timings) varied.emplace(scenario.seed);
  return OpenJudge(scenario).judge();
}

}  // namespace starling::simulation
