// The dashboard in a real browser, against real nodes. The tests share one cluster and run in this order.
// SHOTS=DIR keeps a screenshot of every page that is checked.
import "./setup.js";
import "./access.js";
import "./credentials.js";
import "./signin.js";
import "./files.js";
import "./previews.js";
import "./models.js";
import "./durability.js";
import "./manage.js";
import "./rare.js";
import "./failures.js";
